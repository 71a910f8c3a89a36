import test from 'ava';
import { chooseMeanings } from '../../../../cli/stack/load/meanings.ts';
import {
  type Meaning,
  type MeaningOf,
  withMeaning,
} from '../../../../shared/project/compose/meaning.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { FEATURES, VERSION_GATES } from '../../../../shared/version-gates/table.ts';
import { loadFiles } from '../../../support/compose.ts';

const FILE = 'services: {a: {image: a, env_file: a.env}, b: {image: b, restart: "no"}}';

const FEATURES_OF_030 = FEATURES.filter((feature) => VERSION_GATES[feature].since !== '0.4.0');

async function choose(
  envFile: string,
  deployed: Meaning | undefined,
  features: readonly string[],
  acceptChanges = false,
) {
  const convert = async (meaningOf: MeaningOf) =>
    readStack(loadFiles({ 'a.yaml': FILE, 'a.env': envFile }, { meaningOf }).tree, 's', meaningOf);
  const tree = { services: { a: { image: 'a' }, b: { image: 'b' } } };
  const specs = deployed === undefined ? [] : readStack(tree, 's', () => deployed).services;
  const live = specs.map((spec) => withMeaning(spec, deployed ?? 'swarm'));
  const { meaningOf, notes } = await chooseMeanings(
    { stack: 's', live, features: new Set(features), acceptChanges },
    convert,
  );
  return { meanings: ['a', 'b'].map(meaningOf), note: notes.join() };
}

test('new services have the Compose meaning only in an upgraded cluster', async (t) => {
  t.deepEqual(await choose('A=1', undefined, FEATURES), {
    meanings: ['compose', 'compose'],
    note: '',
  });
  const { meanings, note } = await choose('A=1', undefined, []);
  t.deepEqual(meanings, ['compose-0.3', 'swarm']);
  t.regex(note, /upgrade all nodes.*\n {2}s_b: deploy.restart_policy/s);
});

test('a service of Shoal 0.3 keeps its meaning until the change is accepted', async (t) => {
  const { meanings, note } = await choose('A=1', 'compose-0.3', FEATURES);
  t.deepEqual(meanings, ['compose-0.3', 'compose-0.3']);
  t.regex(
    note,
    /changes, deploy with --accept-changes:\n {2}s_a, s_b: deploy.labels.shoal.lifecycle/,
  );
  t.deepEqual(await choose('A=1', 'compose-0.3', FEATURES, true), {
    meanings: ['compose', 'compose'],
    note: '',
  });
});

test('a cluster with nodes of Shoal 0.3 gives services the meaning of that version', async (t) => {
  for (const [deployed, accepts] of [
    [undefined, false],
    ['swarm', true],
  ] as const) {
    const { meanings, note } = await choose('A=1', deployed, FEATURES_OF_030, accepts);
    t.deepEqual(meanings, ['compose-0.3', 'compose-0.3']);
    t.regex(note, /upgrade all nodes to Shoal 0.4.0/);
  }
  t.like(await choose('A=1', 'compose', FEATURES_OF_030, true), {
    meanings: ['compose', 'compose'],
  });
});

test('a deployed file that Compose rejects still deploys', async (t) => {
  const { meanings, note } = await choose('A=pass${word', 'swarm', FEATURES);
  t.deepEqual(meanings, ['swarm', 'swarm']);
  t.regex(note, /a.env, line 1: invalid variable reference/);
  t.notRegex(note, /word/);
});

test('a file that only Compose accepts names the flag', async (t) => {
  await t.throwsAsync(choose('A="first\nsecond line"', 'swarm', FEATURES), {
    message: /line 2.*\n.*--accept-changes/,
  });
});
