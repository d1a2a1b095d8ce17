/** Allows importing style sheets, which adds them to the bundle. */
declare module '*.css';
