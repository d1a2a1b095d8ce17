/**
 * Polling for dashboard views. The next request is sent a fixed time after each response, and polling pauses while the
 * browser tab is hidden.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import { ApiError, get } from './client.js';

export interface Polled<View> {
  /** The most recent response. It is retained while requests fail. */
  readonly view: View | undefined;
  readonly failure: ApiError | undefined;
  /** Polls immediately. */
  readonly refresh: () => void;
}

type Query = Readonly<Record<string, string | number>>;

/**
 * Polls the view `name`. `query` is called before each request. Changing `key` discards the view and restarts polling.
 */
export function usePolling<View>(
  name: string,
  query: () => Query,
  intervalMs: number,
  key = name,
): Polled<View> {
  const [view, setView] = useState<{ readonly key: string; readonly view: View }>();
  const [failure, setFailure] = useState<ApiError>();
  const refresh = useRef(() => {});
  const latestQuery = useRef(query);
  latestQuery.current = query;
  useEffect(() => {
    let timer = 0;
    let isStopped = false;
    const poll = async (): Promise<void> => {
      clearTimeout(timer);
      try {
        if (!document.hidden) {
          const result = await get<View>(name, latestQuery.current());
          if (isStopped) return;
          setView({ key, view: result });
          setFailure(undefined);
        }
      } catch (error) {
        if (!isStopped) setFailure(error instanceof ApiError ? error : new ApiError(0, String(error)));
      }
      clearTimeout(timer);
      if (!isStopped) timer = window.setTimeout(poll, intervalMs);
    };
    refresh.current = () => void poll();
    const onVisibilityChange = (): void => void (document.hidden || poll());
    document.addEventListener('visibilitychange', onVisibilityChange);
    void poll();
    return () => {
      isStopped = true;
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', onVisibilityChange);
    };
  }, [name, intervalMs, key]);
  return { view: view?.key === key ? view.view : undefined, failure, refresh: () => refresh.current() };
}
