/** `depth` is the number of levels that were searched completely. */
export type ImageSearch = Readonly<{
  records: readonly Readonly<{ path: string; value: number }>[];
  depth: number;
  isComplete: boolean;
}>;

/** Parses the output of the commands `hidden` and `named` of `native/file-tool`. */
export function parseImageSearch(output: string): ImageSearch {
  const all = output.split('\0').slice(0, -1);
  return {
    records: all.flatMap((record) => {
      const [, value, path] = /^(\d+) (\/.*)$/s.exec(record) ?? [];
      return path === undefined ? [] : { path, value: Number(value) };
    }),
    depth: all.filter((record) => record === '-').length,
    isComplete: all.at(-1) === '',
  };
}
