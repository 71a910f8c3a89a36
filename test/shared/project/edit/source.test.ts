import test from 'ava';
import { ALL_COMPOSE } from '../../../../shared/project/compose/meaning.ts';
import { mergedEdit } from '../../../../shared/project/edit/merge-edit.ts';
import { readSource } from '../../../../shared/project/edit/read-source.ts';
import { rebased } from '../../../../shared/project/edit/rebase.ts';
import { type Source, sourceWith, variablesOf } from '../../../../shared/project/edit/source.ts';
import {
  variableRows,
  withoutOverrides,
  withVariable,
} from '../../../../shared/project/edit/variables.ts';

const withEnv = (text: string, env: string): Source => ({
  ...sourceWith(text),
  EnvFiles: { '.env': env },
});
const errorsOf = (source: Source) =>
  readSource(source, { stack: 'shop', meaningOf: ALL_COMPOSE }).errors;

test('readSource() reports the errors of all stages, without those that follow from them', (t) => {
  const text = `services:
  web:
    image: \${IMAGE:?}
    enviroment: {A: b}
    ports:
      - 80:x
      - 81:y
    depends_on: [db]
  db:
    image: \${DB:?}
    env_file: db.env
    volumes: [undeclared:/data]
  cache: {image: cache, ports: [80:z]}
  fine:
    image: fine
    depends_on: [cache]`;
  const lines = errorsOf(withEnv(text, 'not valid\n')).map(
    (error) => /(?:yaml:|line )\d+/.exec(error)?.[0],
  );
  t.deepEqual(lines, ['line 1', ...[3, 4, 6, 7, 10, 11, 12, 13].map((line) => `yaml:${line}`)]);
});

test('readSource() ends with one error if nothing can be read', (t) => {
  for (const text of ['', 'services: [', 'services: {}', 'text', 'services: {web: {}}'])
    t.is(errorsOf(sourceWith(text)).length, 1, text);
});

test('the form lists the variables that are set or used, but not comments, escapes and build arguments', (t) => {
  const text = `# $COMMENT
services:
  web: {build: {args: {A: $BUILD}}, command: "$$ESCAPED \${TAG:-$INNER} $PWD", environment: [PASSED, B=1]}
secrets: {key: {environment: KEY}}`;
  t.deepEqual(
    variableRows(withEnv(text, 'TAG=2\nSPARE=$OUTER')).map(({ name, value }) => `${name}=${value}`),
    ['INNER=undefined', 'KEY=undefined', 'OUTER=undefined', 'PASSED=undefined', 'SPARE=', 'TAG=2'],
  );
});

test('withVariable() changes one definition of the variables file, and keeps any value exact', (t) => {
  const source = withEnv('', '# A=0\nB="one\nA=two"\nexport A=1 # why\r\nC=3');
  const textAfter = (name: string, value?: string) =>
    withVariable(source, name, value).EnvFiles['.env'];
  t.is(textAfter('A', '5'), '# A=0\nB="one\nA=two"\nexport A=5 # why\r\nC=3');
  t.is(textAfter('B'), '# A=0\nexport A=1 # why\r\nC=3');
  t.is(textAfter('D', ''), `${source.EnvFiles['.env']}\nD=\n`);
  for (const value of ['', ' a #b ', '$A $$ $& $1', 'a\\n"\'\\', 'one\r\ntwo', 'ü\t']) {
    const twice = withVariable(withVariable(source, 'A', value), 'A', value);
    t.deepEqual(variablesOf(twice), { A: value, B: 'one\nA=two', C: '3' });
  }
});

test('mergedEdit() keeps the items and fields that the edit does not touch', (t) => {
  const live = {
    Env: ['A=1', 'B=own', 'X=own'],
    Labels: { a: '1', own: '1' },
    Args: ['own'],
    Mode: { Replicated: { Replicas: 5 } },
  };
  const before = {
    Env: ['A=1', 'B=1', 'C=1'],
    Labels: { a: '1' },
    Args: ['a'],
    Mode: { Replicated: {} },
  };
  t.deepEqual(
    mergedEdit(live, before, { Env: ['B=1', 'C=1', 'D=1'], Args: ['b'], Mode: { Global: {} } }),
    {
      Env: ['B=own', 'D=1', 'X=own'],
      Labels: { own: '1' },
      Args: ['b'],
      Mode: { Global: {} },
    },
  );
  t.deepEqual(mergedEdit({ Env: ['A=1'] }, { Env: ['A=1'] }, {}), {});
});

test("rebased() keeps another user's changes, and names those that the draft would revert", (t) => {
  const base = { ...withEnv('one', 'A=1'), Variables: { B: '1' } };
  const mine = { ...base, Files: { 'compose.yaml': 'mine' }, Variables: { B: '2' } };
  const theirs = { ...withEnv('theirs', 'A=2'), Variables: { B: '1', C: '1' } };
  t.deepEqual(rebased(base, mine, theirs), {
    source: { ...withEnv('mine', 'A=2'), Variables: { B: '2', C: '1' } },
    conflicts: ['compose.yaml'],
  });
});

test('rebased() merges the edits of different lines of a file', (t) => {
  const merged = (mine: string, theirs: string) => {
    const { source, conflicts } = rebased(
      withEnv('', 'A=1\nB=1\nC=1\n'),
      withEnv('', mine),
      withEnv('', theirs),
    );
    return [source.EnvFiles['.env'], ...conflicts];
  };
  t.deepEqual(merged('A=22\nB=1\nC=1\n', 'A=1\nB=3\nC=1\nD=3\n'), ['A=22\nB=3\nC=1\nD=3\n']);
  t.deepEqual(merged('A=2\nB=1\nC=1\n', 'A=2\nB=1\n'), ['A=2\nB=1\n']);
  t.deepEqual(merged('A=2\nB=1\nC=1\n', 'A=3\nB=1\nC=3\n'), ['A=2\nB=1\nC=3\n', '.env']);
});

test('an edited definition in .env replaces the value that the CLI has stored', (t) => {
  const stored = { ...withEnv('', 'A=1\nB=1\n'), Variables: { A: 'cli', B: 'cli', C: 'cli' } };
  const edited = { ...stored, EnvFiles: { '.env': 'A=1 # the same\nB=2\nC=2\n' } };
  t.deepEqual(variablesOf(withoutOverrides(edited, stored, edited)), { A: 'cli', B: '2', C: '2' });

  const theirs = { ...sourceWith(''), Variables: { A: 'cli', B: 'cli' } };
  const { source } = rebased(
    withEnv('', 'A=1\nB=1\nKEY=old'),
    withEnv('', 'A=1\nB=2\nKEY=old'),
    theirs,
  );
  t.deepEqual(variablesOf(source), { A: 'cli', B: '2' });
});

test('the comments and literal values of env files, and the content of secrets, name no variables', (t) => {
  const EnvFiles = {
    'app.env': `# TOKEN=$COMMENTED
HASH='$2a$12$literal'
KEY="one
base64
\\$ESCAPED $QUOTED"
URL=$BARE # $TRAILING
PASSED # from the shell
`,
    'secrets/password': 'hunter2\n',
  };
  const source = { ...sourceWith('secrets: {password: {file: ./secrets/password}}'), EnvFiles };
  t.deepEqual(
    variableRows(source).map(({ name }) => name),
    ['BARE', 'PASSED', 'QUOTED'],
  );
});
