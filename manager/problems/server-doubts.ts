// What is not known to be safe after the loss of a server. Decisions read the code, and the text is only displayed.
import type { DoubtCode } from '../../shared/docker/api/server-loss.ts';

/** `nodeId` is set if the doubt applies only to the loss of that node. */
type Subject = Readonly<{ service?: string; nodeId?: string; storage?: string }>;

export type Doubt = Subject & Readonly<{ code: DoubtCode; text: string }>;

type With<Name extends string> = Readonly<Record<Name, string>>;

// biome-ignore format: one row per line
const TEXTS = {
  'cluster-changed': () => 'the cluster changed during the check',
  'cluster-too-large': () => 'the cluster is too large to check the room for this stack',
  'leader-loading': () => 'the new leader is still reading the tasks',
  'no-quorum': ({ node }: With<'node'>) => `without ${node}, the managers have no quorum`,
  'not-measured': ({ service }: With<'service'>) => `the memory use of ${service} is not measured yet`,
  'not-running': ({ service }: With<'service'>) => `${service} has no running task`,
  held: ({ service }: With<'service'>) => `${service} cannot start a task until its data is in place`,
  preempted: ({ service }: With<'service'>) => `a task with a higher priority could preempt ${service}`,
  preempts: () => 'its tasks could preempt others',
  competes: ({ node, service }: With<'node' | 'service'>) => `without ${node}, ${service} would compete with other services for a server`,
  'host-ports': ({ node, service }: With<'node' | 'service'>) => `without ${node}, ${service} would have its host ports at another address`,
  'group-of-two': ({ names }: With<'names'>) => `the availability group of ${names} has only two members, so one of them is no majority`,
  'group-no-majority': ({ names }: With<'names'>) => `the availability group of ${names} has no majority of running members`,
  'data-down': ({ storage, node }: With<'storage' | 'node'>) => `${storage} is on ${node}, which is down`,
  'data-removed': ({ storage }: With<'storage'>) => `${storage} is on a node that was removed`,
  'data-moving': ({ storage }: With<'storage'>) => `${storage} is moving to another server`,
  'data-unreported': ({ node, why }: With<'node' | 'why'>) => `${node} can have further data (${why})`,
  'data-unlocated': ({ storage }: With<'storage'>) => `no record shows which server has ${storage}`,
  'data-foreign': ({ storage }: With<'storage'>) => `Shoal cannot see where ${storage} is stored`,
  'data-read': ({ service, storage }: With<'service' | 'storage'>) => `${service} reads ${storage}, which other servers may lack`,
  'data-expected': ({ service, storage, node }: With<'service' | 'storage' | 'node'>) => `${storage} is still empty, but only ${node} would have what ${service} writes there`,
  'files-unsearched': ({ service }: With<'service'>) => `${service} could not be searched for files outside its mounts`,
  'backups-unlocated': () => 'only the next backup will show whether the backups are on one of the servers',
  'peer-at-risk': ({ service, peer }: With<'service' | 'peer'>) => `${service} connects to ${peer}, which is not known to survive`,
  'peers-unobserved': ({ service, network }: With<'service' | 'network'>) => `${service} can connect to other stacks on network ${network}, and its node has not seen all of its lookups`,
  'image-source': ({ service, node, registry }: With<'service' | 'node' | 'registry'>) => `without ${node}, ${service} would need a pull from ${registry}, until its image is copied to a second server`,
  'image-unpinned': ({ service, node }: With<'service' | 'node'>) => `without ${node}, ${service} would need a pull, because an image without a digest is not copied to a second server`,
  'no-proxy': () => 'no server runs the proxy',
  'route-auth': ({ service, peer }: With<'service' | 'peer'>) => `the routes of ${service} depend on ${peer}, which is outside of the stack`,
  'dns-unmanaged': ({ host }: With<'host'>) => `Shoal does not keep the records of ${host}, so its visitors can still reach a lost server (see "shoal dns ls")`,
  'dns-quorum': ({ node }: With<'node'>) => `without ${node}, the managers have no quorum to remove its address from DNS`,
  'address-failing': ({ address }: With<'address'>) => `the floating address ${address} may not move to another server (see "shoal address ls")`,
} as const satisfies Record<DoubtCode, (fields: never) => string>;

type FieldsOf<Code extends DoubtCode> = (typeof TEXTS)[Code] extends (
  fields: infer Fields,
) => string
  ? Fields & Subject
  : never;

export function doubt<Code extends DoubtCode>(code: Code, fields: FieldsOf<Code>): Doubt {
  const { service, nodeId, storage } = fields as Subject;
  const text = (TEXTS[code] as (given: unknown) => string)(fields);
  return {
    code,
    text,
    ...(service && { service }),
    ...(nodeId && { nodeId }),
    ...(storage && { storage }),
  };
}
