import { readFileSync } from 'node:fs';

/** A pattern from the first column of a table in test/differential/DIFFERENCES.md. */
export type KnownDifference = Readonly<{ section: string; pattern: string }>;

const PAGE = new URL('../DIFFERENCES.md', import.meta.url);

export function readKnownDifferences(): KnownDifference[] {
  return parseKnownDifferences(readFileSync(PAGE, 'utf8'));
}

/** Returns the code spans in the first column of the tables below the heading "Differences". Throws for a row without a reason. */
export function parseKnownDifferences(page: string): KnownDifference[] {
  const [, chapter = ''] = /^## Differences.*?$(.*?)(?=^## |$(?!\n))/ms.exec(page) ?? [];
  const known: KnownDifference[] = [];
  let section = '';
  for (const line of chapter.split('\n')) {
    if (line.startsWith('### ')) section = line.slice(4);
    if (!line.startsWith('| `')) continue;
    const [, patterns = '', reason = ''] = line.split('|');
    if (!/^ \*\*(Deliberate|Missing)\.\*\* \S/.test(reason)) {
      throw new Error(`the reason must begin with **Deliberate.** or **Missing.**: ${line}`);
    }
    for (const [, pattern = ''] of patterns.matchAll(/`([^`]+)`/g))
      known.push({ section, pattern });
  }
  return known;
}
