/** Truncates text to the size of a terminal. If rows are omitted, the last line shows how many. */
export function screenText(text: string, rows: number, columns: number): string {
  const lines = text.trimEnd().split('\n');
  const shown =
    lines.length <= rows
      ? lines
      : [...lines.slice(0, rows - 1), `... ${lines.length - rows + 1} more`];
  return shown.map((line) => line.slice(0, columns)).join('\n');
}
