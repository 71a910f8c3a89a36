import test from 'ava';
import { checked, TIMED_OUT } from '../../../../shared/checked.ts';
import { specTransition } from '../../../../shared/project/plan/json-facts.ts';
import { EarlySearches } from '../../../../shared/project/preview/early-searches.ts';
import { readContainerFacts } from '../../../../shared/project/preview/read-facts.ts';
import { stackOf } from '../../../support/compose.ts';

const specsOf = (image: string) => stackOf({ services: { web: { image } } }).services;
const TRANSITION = specTransition(specsOf('web:1'), specsOf('web:2'));
const TASK = {
  Spec: {},
  DesiredState: 'running',
  Status: { State: 'running', Timestamp: '2027-01-01', ContainerStatus: { ContainerID: 'c' } },
};

const reportOf = (Path: string) =>
  checked({ Complete: true, Directories: [{ Path, Files: 1, SizeBytes: 1 }], Volumes: [] });

const clusterWith = (search: () => unknown) => ({
  get: async () => [TASK] as never,
  tryGet: async (path: string) => (path.startsWith('/tasks') ? checked([TASK]) : search()) as never,
});

const fail = () => {
  throw new Error('invalid response');
};

for (const [title, service, search, isExpired, expected] of [
  ['uses a recent search', 'shop_web', () => reportOf('/early'), false, '/early'],
  ['repeats an expired search', 'shop_web', () => reportOf('/early'), true, '/late'],
  ['repeats a search that has timed out', 'shop_web', () => TIMED_OUT, false, '/late'],
  ['repeats a search that has failed', 'shop_web', fail, false, '/late'],
  ['searches a service without an early search', 'shop_db', () => reportOf('/db'), false, '/late'],
] as const) {
  test(`the plan ${title}`, async (t) => {
    const expiry = new AbortController();
    const early = new EarlySearches(clusterWith(search), () => expiry.signal);
    early.start([service]);
    await early.filesOf(service);
    if (isExpired) expiry.abort();
    const cluster = clusterWith(() => reportOf('/late'));
    const { writtenFiles, unchecked } = await readContainerFacts(cluster, TRANSITION, { early });
    t.like(writtenFiles.get('shop_web'), { directories: [{ path: expected }], isComplete: true });
    t.deepEqual(unchecked, []);
  });
}
