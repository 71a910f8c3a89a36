// Stores the identity and the managers of a cluster in its context. A context that cannot be written never fails a command.
import type { DaemonIdentity } from '../../../shared/docker/api/identity.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { printable } from '../../../shared/text/text.ts';
import { type ClusterTie, type ContextState, OtherClusterError } from '../cluster-tie.ts';
import { followManagers, managerAt, type Resolved, type Survey } from '../manager-addresses.ts';
import { parseAddress } from './address.ts';
import type { Connection } from './connection.ts';
import { type Context, changeContext, isContextWritable } from './contexts.ts';
import { query } from './ping.ts';
import { ipOf, resolveTarget } from './resolve-target.ts';

/** Limits the delay of a command while the managers have no quorum. */
const LIST_TIMEOUT_MS = 3_000;
const MANAGERS_PATH = `/nodes?filters=${encodeURIComponent('{"role":["manager"]}')}`;

type Warn = (text: string) => void;

/** The daemon that a command has selected, and the others that have responded. */
export type Contact = Readonly<{
  url: string;
  connection: Connection;
  daemon: DaemonIdentity;
  seen: ReadonlyMap<string, DaemonIdentity>;
  /** The addresses in `seen` whose daemons are active managers. */
  activeManagers: ReadonlySet<string>;
  /** Connects to an address, and adds its daemon to `seen`. */
  probe(url: string): Promise<void>;
}>;

export function tieOf(address: string, { cluster, nodeId }: DaemonIdentity): ClusterTie {
  return { cluster, managerIds: [], servers: [{ address, nodeId, advertised: '' }] };
}

/**
 * Updates a context, and returns the cluster to which the command is tied. Throws OtherClusterError if the context has no
 * cluster yet, and lists the managers of several.
 */
export async function learnCluster(
  context: Context,
  directory: string,
  contact: Contact,
  warn: Warn,
): Promise<ClusterTie> {
  const { name, managers, isShoal } = context;
  const { url, daemon, seen } = contact;
  const tie = context.tie ?? tieOf(url, daemon);
  if (!isContextWritable(name, directory)) {
    if (context.tie === undefined)
      warn(`context "${name}" is read-only, so Shoal cannot record its cluster and refuse others`);
    return tie;
  }
  const save = (next: ContextState) =>
    update(name, directory, warn, (stored) => (isUnchanged(stored, context) ? next : undefined));
  const canList = isShoal && contact.activeManagers.has(url);
  const nodes = canList ? await listManagers(contact, warn) : undefined;
  if (nodes === undefined) {
    // With several addresses, only the list of managers shows that the first one is still in the right cluster.
    if (context.tie === undefined && managers.length === 1) await save({ managers, tie });
    return tie;
  }
  const survey = { url, nodes, seen, resolved: await resolveAll(managers) };
  if (context.tie === undefined) await checkAgreement(context, tie, survey, contact);
  if (nodes.length === 0) {
    await save({ managers, tie: { ...tie, managerIds: daemon.managerIds } });
    return tie;
  }
  const { unlisted, ...next } = followManagers({ managers, tie }, survey);
  if (await save(next)) for (const line of changesOf(context, next, unlisted)) warn(line);
  return next.tie;
}

/** Replaces the cluster of a context. */
export async function saveTie(
  name: string,
  directory: string,
  tie: ClusterTie | undefined,
  warn: Warn,
): Promise<void> {
  await update(name, directory, warn, ({ managers }) => ({ managers, tie }));
}

function update(
  name: string,
  directory: string,
  warn: Warn,
  change: (stored: ContextState) => ContextState | undefined,
): Promise<boolean> {
  return changeContext(name, change, directory).catch((error: unknown) => {
    warn(`cannot update context "${name}": ${messageOf(error)}`);
    return false;
  });
}

const isUnchanged = (stored: ContextState, { managers, tie }: ContextState) =>
  sameValue(stored.managers, managers) && sameValue(stored.tie, tie);

/** Returns undefined during an outage, and an empty list if the user is not allowed to see the managers. */
async function listManagers(
  { connection, daemon }: Contact,
  warn: Warn,
): Promise<NodeJson[] | undefined> {
  const response = await query(connection, MANAGERS_PATH, LIST_TIMEOUT_MS).catch(() => undefined);
  if (response?.status === 403) return [];
  // The command itself reports an outage, or rejected credentials.
  if (response === undefined || response.status >= 500 || response.status === 401) return undefined;
  const body = response.status === 200 ? parseJson(response.text) : undefined;
  if (!Array.isArray(body)) {
    warn(
      `cannot check the managers of the context: unexpected response with status ${response.status}`,
    );
    return undefined;
  }
  const nodes = (body as NodeJson[]).filter(({ ManagerStatus }) => ManagerStatus);
  if (nodes.some(({ ID }) => ID === daemon.nodeId)) return nodes;
  return nodes.length === 0 ? [] : undefined;
}

async function resolveAll(addresses: readonly string[]): Promise<Map<string, Resolved>> {
  const resolve = async (url: string): Promise<Resolved> => {
    const address = parseAddress(url);
    if (address.kind === 'unix') return { hosts: [] };
    if (address.kind !== 'ssh') return { hosts: [await ipOf(address.host)] };
    const { host, ip, user } = await resolveTarget(address.target);
    return { hosts: [host, ip], user };
  };
  // An address that cannot be resolved is compared as it is written.
  const entries = addresses.map(async (url) => {
    const resolved = await resolve(url).catch((): Resolved => ({ hosts: [] }));
    return [url, resolved] as const;
  });
  return new Map(await Promise.all(entries));
}

/** Connects to the addresses that match no manager, because the server that responded first can be the reused one. */
async function checkAgreement(
  { name, managers }: Context,
  tie: ClusterTie,
  survey: Survey,
  { url, seen, activeManagers, probe }: Contact,
): Promise<void> {
  // The earlier addresses have been tried already.
  for (const other of managers.slice(managers.indexOf(url) + 1)) {
    if (managerAt(other, tie, survey) !== undefined) continue;
    // A server that is down cannot object.
    await probe(other).catch(() => undefined);
    const cluster = seen.get(other)?.cluster;
    if (!cluster || cluster === tie.cluster || !activeManagers.has(other)) continue;
    throw new OtherClusterError(
      `context "${name}" lists the managers of two clusters: ${url} is in ${tie.cluster}, and ${other} is in ${cluster}. Keep only the addresses of one cluster with "shoal context update ${name} ADDRESS..."`,
    );
  }
}

function changesOf(
  { name, managers: before }: Context,
  { managers: after }: ContextState,
  unlisted: readonly NodeJson[],
): string[] {
  const added = after.filter((address) => !before.includes(address));
  const removed = before.filter((address) => !after.includes(address));
  return [
    ...added.map((address) => `added the manager ${address} to context "${name}"`),
    ...removed.map(
      (address) =>
        `removed ${address} from context "${name}": it is no longer a manager of the cluster`,
    ),
    ...unlisted.map(({ ID, Description }) =>
      printable(
        `context "${name}" has no address for the manager ${Description.Hostname ?? ID}: add one with "shoal context update"`,
      ),
    ),
  ];
}
