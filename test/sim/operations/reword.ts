// Rewords the messages of the production code at load time, and describes a run without its texts.
import { globSync, readFileSync } from 'node:fs';
import { parseSync, printSync } from '@swc/core';
import type { Edit } from '../mutant-list.ts';
import type { Outcome } from './outcome.ts';

const ROOT = new URL('../../../', import.meta.url);
const REWORDED = [
  'manager/scheduling/{scheduler,orchestrator}/*.ts',
  'manager/safety/*.ts',
  'shared/reasons/text.ts',
];

/**
 * Returns edits that shift the letters of every string literal with a space. Each file has another distance, so a
 * file cannot recognize the message of another one. `planted` is applied first.
 */
export function rewordings(planted?: Edit): Edit[] {
  return globSync(REWORDED, { cwd: ROOT })
    .sort()
    .flatMap((file, index) => {
      const find = readFileSync(new URL(file, ROOT), 'utf8');
      const isPlanted = planted?.file === file;
      if (isPlanted && !find.includes(planted.find))
        throw new Error(`${file} has no ${planted.find}`);
      const source = isPlanted ? find.replace(planted.find, planted.replace) : find;
      const tree = parseSync(source, { syntax: 'typescript', target: 'esnext' });
      if (rewordLiterals(tree, 1 + (index % 25)) === 0 && !isPlanted) return [];
      return { file, find, replace: printSync(tree, { jsc: { target: 'esnext' } }).code };
    });
}

/** Returns the number of literals that it has changed. */
function rewordLiterals(node: unknown, distance: number): number {
  if (typeof node !== 'object' || node === null) return 0;
  const literal = node as { type?: string; raw?: string; value?: string; cooked?: string };
  const key = literal.type === 'StringLiteral' ? 'value' : 'cooked';
  if (literal.type !== 'StringLiteral' && literal.type !== 'TemplateElement')
    return Object.values(node).reduce((sum, child) => sum + rewordLiterals(child, distance), 0);
  const text = literal[key] ?? '';
  if (!/[a-z] | [a-z]/.test(text)) return 0;
  literal[key] = shifted(text, distance);
  literal.raw = shifted(literal.raw ?? '', distance);
  return 1;
}

/** Leaves escape sequences unchanged. */
function shifted(text: string, distance: number): string {
  return text.replace(/\\.|[a-z]/g, (letter) =>
    letter.length > 1
      ? letter
      : String.fromCharCode(97 + ((letter.charCodeAt(0) - 97 + distance) % 26)),
  );
}

/** Returns every change of the store in a run, with its time and without its texts. */
export function decisionsOf({ world }: Outcome): string[] {
  const withoutText = (key: string, value: unknown) => {
    if (typeof value !== 'string') return value;
    if (value.includes(' ') || key === 'textHash') return 'text';
    if (!value.startsWith('{') || !value.includes('"details"')) return value;
    // The details of a refusal are listed in the order of their texts.
    return JSON.parse(value, (field, parsed) =>
      field === 'details' ? parsed.map((one: unknown) => JSON.stringify(one)).sort() : parsed,
    );
  };
  return world.journal
    .commits()
    .flatMap(({ atMs, changes }) =>
      changes.map(
        ({ action, table, object }) =>
          `${atMs} ${action} ${table} ${JSON.stringify(object, withoutText)}`,
      ),
    );
}
