import test from 'ava';
import { chooseMeanings } from '../../../../cli/stack/load/meanings.ts';
import {
  type Meaning,
  type MeaningOf,
  withMeaning,
} from '../../../../shared/project/compose/meaning.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { loadFiles } from '../../../support/compose.ts';

const FILE = 'services: {a: {image: a, env_file: a.env}, b: {image: b, restart: "no"}}';

async function choose(envFile: string, deployed: Meaning | undefined, acceptChanges = false) {
  const convert = async (meaningOf: MeaningOf) =>
    readStack(loadFiles({ 'a.yaml': FILE, 'a.env': envFile }, { meaningOf }).tree, 's', meaningOf);
  const tree = { services: { a: { image: 'a' }, b: { image: 'b' } } };
  const specs = deployed === undefined ? [] : readStack(tree, 's', () => deployed).services;
  const live = specs.map((spec) => withMeaning(spec, deployed ?? 'swarm'));
  const { meaningOf, notes } = await chooseMeanings({ stack: 's', live, acceptChanges }, convert);
  return { meanings: ['a', 'b'].map(meaningOf), note: notes.join() };
}

test('new services have the Compose meaning', async (t) => {
  t.deepEqual(await choose('A=1', undefined), {
    meanings: ['compose', 'compose'],
    note: '',
  });
});

test('a service keeps the meaning compose-0.3 until the change is accepted', async (t) => {
  const { meanings, note } = await choose('A=1', 'compose-0.3');
  t.deepEqual(meanings, ['compose-0.3', 'compose-0.3']);
  t.regex(
    note,
    /changes, deploy with --accept-changes:\n {2}s_a, s_b: deploy.labels.shoal.lifecycle/,
  );
  t.deepEqual(await choose('A=1', 'compose-0.3', true), {
    meanings: ['compose', 'compose'],
    note: '',
  });
});

test('a service of Swarm gets the meaning compose-0.3 if that does not change it', async (t) => {
  const { meanings, note } = await choose('A=1', 'swarm');
  t.deepEqual(meanings, ['compose-0.3', 'swarm']);
  t.regex(note, /s_b: deploy.restart_policy/);
});

test('a deployed file that Compose rejects still deploys', async (t) => {
  const { meanings, note } = await choose('A=pass${word', 'swarm');
  t.deepEqual(meanings, ['swarm', 'swarm']);
  t.regex(note, /a.env, line 1: invalid variable reference/);
  t.notRegex(note, /word/);
});

test('a file that only Compose accepts names the flag', async (t) => {
  await t.throwsAsync(choose('A="first\nsecond line"', 'swarm'), {
    message: /line 2.*\n.*--accept-changes/,
  });
});
