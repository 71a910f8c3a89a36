import test from 'ava';
import { chooseMeanings } from '../../cli/stack/stack-meanings.ts';
import { type MeaningOf, withMeaning } from '../../shared/compose/meaning.ts';
import { readStack } from '../../shared/compose/stack.ts';
import { FEATURES } from '../../shared/version-gates/table.ts';
import { loadFiles } from '../support/compose.ts';

const FILE = 'services: {a: {image: a, env_file: a.env}, b: {image: b, restart: "no"}}';

async function choose(envFile: string, isDeployed: boolean, features: readonly string[]) {
  const convert = async (meaningOf: MeaningOf) =>
    readStack(loadFiles({ 'a.yaml': FILE, 'a.env': envFile }, { meaningOf }).tree, 's', meaningOf);
  const live = ['s_a', 's_b'].map((Name) =>
    withMeaning({ Name, Mode: {}, TaskTemplate: {} }, 'swarm'),
  );
  const { meaningOf, notes } = await chooseMeanings(
    { stack: 's', live: isDeployed ? live : [], features: new Set(features), acceptChanges: false },
    convert,
  );
  return { meanings: ['a', 'b'].map(meaningOf), note: notes.join() };
}

test('new services have the Compose meaning only in an upgraded cluster', async (t) => {
  t.deepEqual(await choose('A=1', false, FEATURES), { meanings: ['compose', 'compose'], note: '' });
  const { meanings, note } = await choose('A=1', false, []);
  t.deepEqual(meanings, ['compose', 'swarm']);
  t.regex(note, /upgrade all nodes.*\n {2}s_b: /);
});

test('a deployed file that Compose rejects still deploys', async (t) => {
  const { meanings, note } = await choose('A=pass${word', true, FEATURES);
  t.deepEqual(meanings, ['swarm', 'swarm']);
  t.regex(note, /a.env, line 1: invalid variable reference/);
  t.notRegex(note, /word/);
});

test('a file that only Compose accepts names the flag', async (t) => {
  await t.throwsAsync(choose('A="first\nsecond line"', true, FEATURES), {
    message: /line 2.*\n.*--accept-changes/,
  });
});
