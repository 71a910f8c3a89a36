/** Returns a `catch` handler that yields `fallback` for a missing file or directory and rethrows other errors. */
export function ifNotFound<T>(fallback: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return fallback;
    throw error;
  };
}
