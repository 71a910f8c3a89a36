// Draws a shipped tree, the writes of tasks and a new version, and applies their merge to a model of the volume.

import assert from 'node:assert/strict';
import test from 'ava';
import {
  ABSENT,
  DIRECTORY,
  EMPTY_FILE,
  type Merge,
  mergeFiles,
  type Tree,
} from '../../../../agent/containers/shipped/merge.ts';
import { basesOf, recordDuring } from '../../../../agent/containers/shipped/record.ts';
import { isWithin } from '../../../../shared/model/volume/bind-paths.ts';
import { parentOf } from '../../../../shared/shipped/archive.ts';
import fc from '../../../support/properties.ts';

type Edit = readonly [path: string, content: string];

const ROOT: Tree = new Map([['content', DIRECTORY]]);

/** Sets or removes paths as a program would, which replaces whatever is in the way. */
function edited(tree: Tree, edits: readonly Edit[]): Tree {
  const result = new Map(tree);
  for (const [name, content] of edits) {
    const path = `content/${name}`;
    if (content === DIRECTORY && result.get(path) === DIRECTORY) continue;
    for (const other of [...result.keys()]) if (isWithin(path, other)) result.delete(other);
    if (content === ABSENT) continue;
    for (let at = parentOf(path); at !== ''; at = parentOf(at)) result.set(at, DIRECTORY);
    result.set(path, content);
  }
  return result;
}

const linesOf = (tree: Tree) => Array.from(tree, ([path, content]) => `${content} ${path}`);
const recordOf = (tree: Tree) => ({ version: 'v', entries: linesOf(tree) });

function merged(
  base: Tree | undefined,
  local: Tree,
  wanted: Tree,
  overwritten: string[] = [],
  databases: string[] = [],
) {
  const bases = basesOf(base && recordOf(base));
  return mergeFiles({ bases, local, wanted, databases, overwritten: new Set(overwritten) });
}

/** Returns the volume after each replacement, and in the middle of each one. */
function statesOf(local: Tree, wanted: Tree, { replacements }: Merge): Tree[] {
  const states = [local];
  for (const { path, entries } of replacements) {
    const rest = new Map([...(states.at(-1) ?? [])].filter(([other]) => !isWithin(path, other)));
    assert.equal(rest.get(parentOf(path)) ?? DIRECTORY, DIRECTORY);
    states.push(
      rest,
      new Map([...rest, ...entries.map((one) => [one, wanted.get(one) ?? ''] as const)]),
    );
  }
  return states;
}

const resultOf = (local: Tree, wanted: Tree, merge: Merge) =>
  statesOf(local, wanted, merge).at(-1) ?? local;
const filesOf = (tree: Tree) => new Map([...tree].filter(([, content]) => content !== DIRECTORY));

const names = fc.array(fc.constantFrom('a', 'b', 'c', 'a-wal'), { minLength: 1, maxLength: 3 });
const editsWith = (...contents: string[]) =>
  fc.array(
    fc.tuple(
      names.map((parts) => parts.join('/')),
      fc.constantFrom(ABSENT, DIRECTORY, ...contents),
    ),
    { maxLength: 6 },
  );
const [projectEdits, taskEdits] = [
  editsWith('file:1', 'file:2', 'link:1'),
  editsWith('file:task', 'link:task'),
];
const trees = fc.tuple(projectEdits, taskEdits, projectEdits).map(([first, writes, second]) => {
  const base = edited(ROOT, first);
  return { base, local: edited(base, writes), wanted: edited(base, second) };
});
const RUNS = { numRuns: 1_500 };

test('nothing that a task has written is lost without a choice, at any step', (t) => {
  const property = fc.property(
    trees,
    fc.boolean(),
    fc.nat(),
    ({ base, local, wanted }, hasRecord, bits) => {
      const known = hasRecord ? base : undefined;
      const { conflicts } = merged(known, local, wanted);
      const chosen = conflicts.filter((_, index) => (bits >> index) & 1);
      const merge = merged(
        known,
        local,
        wanted,
        chosen.map(({ path }) => path),
      );
      const written = [...filesOf(local)].filter(
        ([path, content]) =>
          content !== known?.get(path) && !chosen.some(({ paths }) => paths.includes(path)),
      );
      for (const state of statesOf(local, wanted, merge))
        for (const [path, content] of written) assert.equal(state.get(path), content, path);
    },
  );
  t.notThrows(() => fc.assert(property, RUNS));
});

test('each change of the project is applied or is part of a conflict, which a choice resolves', (t) => {
  const property = fc.property(trees, ({ base, local, wanted }) => {
    const first = merged(base, local, wanted);
    const forced = merged(
      base,
      local,
      wanted,
      first.conflicts.map(({ path }) => path),
    );
    assert.deepEqual(forced.conflicts, []);
    for (const merge of [first, forced]) {
      const files = filesOf(resultOf(local, wanted, merge));
      for (const path of new Set([...filesOf(base).keys(), ...filesOf(wanted).keys()])) {
        const isOpen = merge.conflicts.some(({ paths }) => paths.includes(path));
        if (base.get(path) !== wanted.get(path) && !isOpen)
          assert.equal(files.get(path), filesOf(wanted).get(path), path);
      }
    }
  });
  t.notThrows(() => fc.assert(property, RUNS));
});

test('an unwritten volume becomes the new version', (t) => {
  const property = fc.property(trees, ({ base, wanted }) => {
    assert.deepEqual(resultOf(base, wanted, merged(base, base, wanted)), wanted);
  });
  t.notThrows(() => fc.assert(property, RUNS));
});

test('an interrupted update can be completed or undone', (t) => {
  const property = fc.property(trees, ({ base, local, wanted }) => {
    const merge = merged(base, local, wanted);
    const bases = basesOf(recordDuring(recordOf(base), recordOf(wanted), merge));
    const resumed = (state: Tree, version: Tree) => {
      const input = {
        bases,
        local: state,
        wanted: version,
        databases: [],
        overwritten: new Set<string>(),
      };
      return filesOf(resultOf(state, version, mergeFiles(input)));
    };
    for (const state of statesOf(local, wanted, merge)) {
      assert.deepEqual(resumed(state, wanted), filesOf(resultOf(local, wanted, merge)));
      // The undo also restores a shipped file that a task had removed from a directory which the update has replaced.
      const undone = resumed(state, base);
      for (const [path, content] of filesOf(local)) assert.equal(undone.get(path), content, path);
      for (const [path, content] of undone)
        assert.ok([local.get(path), base.get(path)].includes(content), path);
    }
  });
  t.notThrows(() => fc.assert(property, { numRuns: 500 }));
});

const treeOf = (files: Readonly<Record<string, string>>) => edited(ROOT, Object.entries(files));
const PG = { 'db/PG_VERSION': 'file:17', 'db/table': 'file:1' };

// biome-ignore format: One row is one case.
for (const [title, base, writes, changes, expected, databases] of [
  ['a shipped database', PG, { 'db/table': 'file:rows' }, { 'db/index': 'file:2' }, 'shipped-database content/db', []],
  ['a database that a task has created', { 'db/conf': 'file:1' }, PG, { 'db/conf': 'file:2' }, 'database content/db', []],
  ["a service's data directory", { 'db/conf': 'file:1' }, { 'db/dump.rdb': 'file:keys' }, { 'db/conf': 'file:2' }, 'database content/db', ['content/db']],
  ['a database that the project removes', PG, { 'db/table': 'file:rows' }, { db: ABSENT }, 'shipped-database content/db', []],
  ['a database inside a directory that becomes a file', { 'x/db': DIRECTORY }, { 'x/db/ibdata1': 'file:rows' }, { x: 'file:1' }, 'database content/x', []],
  ['a placeholder in a database', { db: DIRECTORY }, PG, { 'db/.gitkeep': EMPTY_FILE }, '', []],
] as const) {
  test(`${title} is never merged or overwritten, and other files are updated`, (t) => {
    const shipped = treeOf({ ...base, code: 'file:1' });
    const local = edited(shipped, Object.entries(writes));
    const wanted = edited(shipped, Object.entries({ ...changes, code: 'file:2' }));
    const merge = merged(shipped, local, wanted, [...local.keys()], [...databases]);
    t.is(merge.conflicts.map(({ kind, path }) => `${kind} ${path}`).join(), expected);
    t.deepEqual(resultOf(local, wanted, merge), edited(local, [['code', 'file:2']]));
  });
}

test('an SQLite database and its journal are replaced together or not at all', (t) => {
  const base = treeOf({ 'app.db': 'file:1' });
  const local = edited(base, [['app.db-wal', 'file:rows']]);
  for (const wanted of [
    treeOf({ 'app.db': 'file:2' }),
    treeOf({ 'app.db': 'file:1', 'app.db-shm': 'file:2' }),
  ]) {
    t.like(merged(base, local, wanted), {
      replacements: [],
      conflicts: [{ path: 'content/app.db' }],
    });
    t.deepEqual(resultOf(local, wanted, merged(base, local, wanted, ['content/app.db'])), wanted);
  }
});
