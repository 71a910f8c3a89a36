import test from 'ava';
import { bytesIn } from '../../../../cli/files/io/input-file.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { desiredFiles } from '../../../../shared/project/resolve/desired-files.ts';
import { loadFiles } from '../../../support/compose.ts';

function stored(used: string) {
  const file = `
services:
  web: {image: web, secrets: [${used}], build: {secrets: [both]}}
  tool: {profiles: [tools], build: {secrets: [{source: build, target: token}]}}
secrets:
  both: {content: a}
  build: {content: b}
  spare: {content: c}
  empty: {content: ""}
  missing: {file: /nonexistent/key}
  unset: {environment: UNSET}
`;
  const loaded = loadFiles({ 'compose.yaml': file });
  return desiredFiles(readStack(loaded.tree, 'shop'), { ...loaded, variables: {} }, bytesIn);
}

test('build secrets and unused secrets without a source are not stored', (t) => {
  t.deepEqual(
    stored('both').map(({ name, template }) => `${name} ${template}`.trim()),
    ['shop_both', 'shop_spare', 'shop_empty golang'],
  );
});

test('a secret that a service uses must have its source', (t) => {
  t.throws(() => stored('missing'), { message: /cannot read \/nonexistent\/key/ });
  t.throws(() => stored('unset'), { message: /variable UNSET is not set/ });
});
