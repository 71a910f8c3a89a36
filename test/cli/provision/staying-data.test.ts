import test from 'ava';
import { removalLoss } from '../../../cli/provision/staying-data.ts';
import type { InventoryItemJson } from '../../../shared/docker/api/maintenance.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { drainLines } from '../../../shared/maintenance/drain-text.ts';

const ITEM: InventoryItemJson = {
  Kind: 'volume',
  NodeID: 'n',
  Name: 'rows',
  Content: 'data',
  Role: 'current',
  Services: ['db'],
  Container: '',
  OtherNodeIDs: [],
  BackupAtMs: 0,
  BackupIsCurrent: false,
};
const UNUSED = { Role: 'unused', Services: [] } as const;

function factsOf(Policy: string) {
  const record = {
    Volume: 'rows',
    NodeID: 'n',
    Policy,
    Services: ['db'],
  } as Partial<VolumeLocationJson>;
  const locations = Policy ? [record as VolumeLocationJson] : [];
  return { hostname: 'h2', locations, isReplaceable: (name: string) => name === 'spare' };
}

// biome-ignore format: one row per line
const ROWS: readonly (readonly [string, Partial<InventoryItemJson>, policy: string, removal: RegExp, drain: RegExp])[] = [
  ['a volume that moves', {}, 'follow', /^$/, /^$/],
  ['a volume that must stay', {}, 'require', /^refused: volume rows of db has the policy "require"$/, /^$/],
  ['a volume without a record', { Role: 'own' }, '', /^refused: .* does not move/, /^volume rows of db stays on h2$/],
  ['a copy that was left behind', { Role: 'left' }, '', /^refused: .*"shoal volume use rows h2".*"shoal volume rm --node h2 rows"$/, /^an unused copy of volume rows stays on h2$/],
  ['an unused volume', UNUSED, '', /^refused: .*"shoal volume rm --node h2 rows"$/, /stays on h2/],
  ['an unused volume with an older backup', { ...UNUSED, BackupAtMs: 1 }, '', /^refused: .*"shoal backup now"/, /stays/],
  ['an unused volume with a current backup', { ...UNUSED, BackupAtMs: 1, BackupIsCurrent: true }, '', /^warned: .*only in its backup/, /stays/],
  ['an anonymous volume', { Kind: 'anonymous', Role: 'own' }, '', /^refused: anonymous volume rows of db is deleted with its task\. .*"shoal volume rm --node h2 rows".*"shoal node drain h2 --wait"/, /deleted with its task$/],
  ['a host path', { Kind: 'path', Name: '/srv', Role: 'own' }, '', /^refused: host path \/srv of db has files/, /stays on h2$/],
  ['files outside mounts', { Kind: 'files', Name: '/store', Role: 'own' }, '', /^warned: the files in \/store of db/, /are deleted with its task$/],
  ['a replicated volume', { Kind: 'replicated' }, '', /^refused: .* one of its copies/, /^$/],
  ['a replicated volume with a spare node', { Kind: 'replicated', Name: 'spare' }, '', /^$/, /^$/],
];

for (const [title, fields, policy, removal, drain] of ROWS)
  test(`a removal and a drain describe ${title}`, (t) => {
    const inventory = { Items: [{ ...ITEM, ...fields }] };
    const { refusals, warnings } = removalLoss(inventory, factsOf(policy));
    t.regex(
      [
        ...refusals.map((one) => `refused: ${one}`),
        ...warnings.map((one) => `warned: ${one}`),
      ].join(),
      removal,
    );
    t.regex(drainLines(inventory, factsOf(policy)).join(), drain);
  });

test("a removal is refused for one of the replicas' copies, but not for their only one", (t) => {
  const facts = factsOf('follow');
  const own = { ...facts.locations[0], PerNode: true } as VolumeLocationJson;
  const refusalsWith = (...locations: VolumeLocationJson[]) =>
    removalLoss({ Items: [ITEM] }, { ...facts, locations }).refusals.join();
  t.is(refusalsWith(own), '');
  t.regex(
    refusalsWith(own, { ...own, NodeID: 'm', NodeName: 'h3' }),
    /"shoal volume move rows --from h2 --to NODE".*"shoal backup create volume rows rows.tar.gz" on h2.*"shoal volume use rows h3"/,
  );
});

test('the removal of a node that cannot be asked is refused', (t) => {
  const { refusals } = removalLoss({ Items: [], Unknown: 'no response' }, factsOf(''));
  t.deepEqual(refusals, ['no response']);
});
