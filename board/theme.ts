/**
 * Tracks the system's color scheme, so that canvases can be redrawn when it changes.
 */
import { useEffect, useState } from 'preact/hooks';

const DARK = '(prefers-color-scheme: dark)';

export function useTheme(): 'dark' | 'light' {
  const [isDark, setDark] = useState(() => matchMedia(DARK).matches);
  useEffect(() => {
    const media = matchMedia(DARK);
    const onChange = (): void => setDark(media.matches);
    media.addEventListener('change', onChange);
    return () => media.removeEventListener('change', onChange);
  }, []);
  return isDark ? 'dark' : 'light';
}
