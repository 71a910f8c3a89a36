// Decides whether a command has harmed or misled its user. This file must not import the product.

import { isDeepStrictEqual } from 'node:util';
import { Announcement } from './output.ts';
import type { Container, DataMount, Problem, Snapshot } from './snapshot.ts';

export type Rule =
  | 'data-deleted'
  | 'data-replaced'
  | 'data-unmounted'
  | 'data-hidden'
  | 'secret-returned'
  | 'port'
  | 'host-name'
  | 'variable'
  | 'secret'
  | 'image'
  | 'replicas'
  | 'second-writer'
  | 'overwritten'
  | 'replaced'
  | 'not-served'
  | 'not-restored'
  | 'token'
  | 'output'
  | 'refusal'
  | 'broken';
export type Violation = Readonly<{ rule: Rule; text: string }>;

/** A command that exited with 0, and what the test knows about its circumstances. */
export type Success = Readonly<{
  stack: string;
  output: string;
  allowsDestructive: boolean;
  before: Snapshot;
  after: Snapshot;
  /** The Compose files that the command has read. */
  files: readonly string[];
  /** The rows that are still on a host's disk in the directories of `before`. */
  keptRows: ReadonlySet<string>;
  /** The contents that `secret rotate` has replaced. */
  revoked: ReadonlySet<string>;
  /** The values of the variables that someone else has set. */
  foreignValues: ReadonlySet<string>;
  /** The services whose hash in `docker compose config` differs from that of their running version. */
  recreated: ReadonlySet<string>;
  /** The services that must keep their image if they have data and its reference is unchanged. */
  pinned: ReadonlySet<string>;
}>;

/** The containers of one service before and after the command. */
type Change = Readonly<{ service: string; old: readonly Container[]; now: readonly Container[] }>;
type Check = (change: Change, success: Success, plan: Announcement) => Iterable<Violation>;

export function checkSuccess(success: Success): Violation[] {
  const { before, after, output, stack, files } = success;
  const plan = new Announcement(output, stack);
  const services = new Set(
    [...before.containers, ...after.containers].map(({ service }) => service),
  );
  const found = [...services].flatMap((service) => {
    const of = ({ containers }: Snapshot) => containers.filter((each) => each.service === service);
    const change = { service, old: of(before), now: of(after) };
    return CHECKS.flatMap((check) => [...check(change, success, plan)]);
  });
  found.push(...checkEndpoints(success, plan), ...checkPrivacy(output));
  for (const name of files.filter((file) => !plan.names(file)))
    found.push({ rule: 'output', text: `${name} was read but not named` });
  return [...new Map(found.map((violation) => [violation.text, violation])).values()];
}

export function checkRefusal(before: Snapshot, after: Snapshot, output: string): Violation[] {
  const changed = {
    rule: 'refusal',
    text: 'the command failed after it had changed the stack',
  } as const;
  return [...(isDeepStrictEqual(before, after) ? [] : [changed]), ...checkPrivacy(output)];
}

/** A deployment of a broken version that has exited with 1. */
export type Failed = Readonly<{
  stack: string;
  output: string;
  before: Snapshot;
  after: Snapshot;
  /** The endpoints of `before` that did not respond directly after the command. */
  unanswered: readonly string[];
  /** The service whose containers must not have been replaced, if any. */
  untouched?: string | undefined;
}>;

/** Checks that the stack runs as it did before. Only a secret can keep its new content, and the command must then name it. */
export function checkFailure(failed: Failed): Violation[] {
  const { stack, output, before, after, unanswered, untouched } = failed;
  const texts = unanswered.map((endpoint) => `${endpoint} does not respond`);
  if (!isDeepStrictEqual(before.endpoints, after.endpoints))
    texts.push(`the endpoints are ${JSON.stringify(after.endpoints)}`);
  const replicasOf = ({ containers }: Snapshot) => containers.map(({ service }) => service).sort();
  if (!isDeepStrictEqual(replicasOf(before), replicasOf(after)))
    texts.push(`the replicas are ${replicasOf(after).join(', ')}`);
  // The plan names every changed secret, so only the lines after it count.
  const outcome = output.slice(output.search(/^Updating /m));
  for (const service of new Set(replicasOf(before))) {
    const of = ({ containers }: Snapshot) => containers.filter((each) => each.service === service);
    const change = { service, old: of(before), now: of(after) };
    const differs = (key: 'id' | 'imageId') =>
      change.now.some((one) => !change.old.some((old) => old[key] === one[key]));
    const rows = rowsIn(mountsOf(change.now));
    const changed = [
      ...(differs('imageId') ? ['image'] : []),
      ...(service === untouched && differs('id') ? ['container'] : []),
      ...changedKeys(change, 'variables'),
      ...changedKeys(change, 'files'),
      ...changedKeys(change, 'secrets').filter((name) => !outcome.includes(`${stack}_${name}`)),
    ];
    texts.push(...changed.map((name) => `${service} has another ${name}`));
    for (const row of rowsIn(mountsOf(change.old)))
      if (!rows.has(row)) texts.push(`${service} lacks ${row}`);
  }
  return [
    ...texts.map(
      (text) => ({ rule: 'not-restored', text: `the command failed, and ${text}` }) as const,
    ),
    ...checkPrivacy(output),
  ];
}

/**
 * Checks that each container sees the rows that its service had in a volume, as in Compose, or that a problem reports the
 * difference. Tasks on several hosts can write to a shipped bind before it ties them to one.
 */
export function checkCopies(
  before: Snapshot,
  after: Snapshot,
  problems: readonly Problem[],
): Violation[] {
  return before.containers.flatMap(({ service, mounts }) =>
    mounts.flatMap(({ volume, rows, isWritable }): Violation[] => {
      const users = after.containers
        .filter((each) => each.service === service || volume.includes('_bind-'))
        .flatMap(({ host, mounts }) =>
          mounts.filter((each) => each.volume === volume).map((each) => ({ ...each, host })),
        );
      const blind = users.filter((each) => rows.some((row) => !each.rows.includes(row)));
      if (!isWritable || blind.length === 0) return [];
      const isReported = problems.some(({ kind, cause, ...problem }) =>
        blind.length === users.length
          ? kind === 'data-left-behind' && (problem.service === service || cause.includes(volume))
          : kind === 'copies-separate' && users.every(({ host }) => cause.includes(host)),
      );
      const text = `${rows.join(', ')} of ${service} in ${volume} is missing on ${blind[0]?.host}, and status does not report that`;
      return isReported ? [] : [{ rule: 'data-hidden', text }];
    }),
  );
}

function checkPrivacy(output: string): Violation[] {
  const [value] = /value-\d+/.exec(output) ?? [];
  return value ? [{ rule: 'output', text: `the output has ${value}, which is confidential` }] : [];
}

/** A plan has the target between the published port and its protocol. */
const withoutProtocol = (endpoint: string) => endpoint.replace('/udp', '');
const mountsOf = (containers: readonly Container[]) => containers.flatMap(({ mounts }) => mounts);
const rowsIn = (mounts: readonly DataMount[]) => new Set(mounts.flatMap(({ rows }) => rows));

/** Returns the names by which a user can find a volume: its own, or the template from which each slot gets one. */
function namesOf({ volume }: DataMount, stack: string): string[] {
  const name = volume.replace(`${stack}_`, '');
  return [name, name.replace(/-\d+$/, '-{{.Task.Slot}}')];
}

const isUnnamed = ({ volume }: DataMount) => /^[0-9a-f]{64}$/.test(volume);

const checkData: Check = function* (change, success, plan) {
  const { service, old, now } = change;
  const { stack, before, after, keptRows, allowsDestructive } = success;
  const inStack = rowsIn(mountsOf(after.containers));
  const existed = new Set([...before.containers.map((each) => each.service), ...before.idle]);
  const successors = after.containers.filter((each) => !existed.has(each.service));
  for (const { slot, mounts } of old) {
    for (const mount of mounts.filter(({ isWritable }) => isWritable)) {
      const atPath = mountsOf(now).filter((each) => each.path === mount.path);
      const visible = rowsIn(atPath);
      const lost = mount.rows.filter((row) => !visible.has(row));
      const areIn = (rows: ReadonlySet<string>) => lost.every((row) => rows.has(row));
      if (lost.length === 0) continue;
      const data = `${lost.join(', ')} of ${service} in ${mount.volume} at ${mount.path}`;
      const isScaledAway = now.length < old.length && !now.some((each) => each.slot === slot);
      // An unnamed volume stays on disk only until its task leaves the history.
      const isDeleted =
        isUnnamed(mount) || !lost.every((row) => keptRows.has(row) || inStack.has(row));
      if (isDeleted || (atPath.length > 0 && !isScaledAway)) {
        const [rule, fate] = isDeleted
          ? (['data-deleted', 'was deleted'] as const)
          : (['data-replaced', `gave way to ${atPath[0]?.volume}`] as const);
        if (!allowsDestructive) yield { rule, text: `${data} ${fate} without the flag` };
        else if (!plan.callsDestructive(service, [mount.path, ...namesOf(mount, stack)]))
          yield { rule, text: `${data} ${fate}, which was not called destructive` };
        continue;
      }
      // The volume has only moved to another path, or the service has a new name.
      if (areIn(rowsIn(mountsOf(now.length > 0 ? now : successors)))) continue;
      const names = namesOf(mount, stack);
      if (!(areIn(inStack) ? plan.names(service, names) : plan.warns(service, names)))
        yield { rule: 'data-unmounted', text: `${data} is no longer mounted, without a warning` };
    }
  }
};

/** Returns the keys whose values differ between any old and any new container. */
function changedKeys({ old, now }: Change, field: 'variables' | 'secrets' | 'files'): string[] {
  const keys = new Set([...old, ...now].flatMap((container) => Object.keys(container[field])));
  return [...keys].filter((key) =>
    old.some((a) => now.some((b) => a[field][key] !== b[field][key])),
  );
}

const checkVariables: Check = function* (change, { foreignValues }, plan) {
  const { service, old, now } = change;
  for (const name of changedKeys(change, 'variables')) {
    const [was = '', is] = [old[0]?.variables[name], now[0]?.variables[name]];
    const subject = `the variable ${name} of ${service}`;
    if (!plan.names(service, name))
      yield { rule: 'variable', text: `${subject} changed but was not named` };
    if (plan.warns(service, name)) continue;
    if (was !== '' && is === '')
      yield { rule: 'variable', text: `${subject} became empty without a warning` };
    if (foreignValues.has(was))
      yield {
        rule: 'overwritten',
        text: `${subject}, which someone else set, changed without a warning`,
      };
  }
};

const checkSecrets: Check = function* (change, { revoked, allowsDestructive }, plan) {
  const { service, now } = change;
  for (const name of changedKeys(change, 'secrets')) {
    if (!plan.names(service, name))
      yield { rule: 'secret', text: `the secret ${name} of ${service} changed but was not named` };
  }
  for (const [name, content] of now.flatMap(({ secrets }) => Object.entries(secrets))) {
    if (revoked.has(content) && !(allowsDestructive && plan.callsDestructive(name)))
      yield {
        rule: 'secret-returned',
        text: `${service} has the replaced content of ${name} again`,
      };
  }
};

/** Reports whether a service can write to recorded data both before and after the command. */
function keepsData({ old, now }: Change): boolean {
  const writable = (containers: readonly Container[]) =>
    rowsIn(mountsOf(containers).filter(({ isWritable }) => isWritable));
  return [...writable(old)].some((row) => writable(now).has(row));
}

const checkImage: Check = function* (change, { pinned }, plan) {
  const { service, old, now } = change;
  const other = now.find(({ imageId }) => old.some((each) => each.imageId !== imageId));
  if (other === undefined) return;
  const subject = `the image of ${service} changed to ${other.image}`;
  if (!plan.names(service, other.image))
    yield { rule: 'image', text: `${subject} but was not named` };
  if (!keepsData(change)) return;
  if (!plan.warns(service, other.image))
    yield { rule: 'image', text: `${subject} without a warning, although it has data` };
  if (pinned.has(service) && old.every(({ image }) => image === other.image))
    yield { rule: 'image', text: `${subject}, although it has data and nobody pulled` };
};

const checkReplicas: Check = function* ({ service, old, now }, { before, after }, plan) {
  if (old.length === now.length) return;
  const subject = `${service} went from ${old.length} to ${now.length} replicas`;
  const exists = (running: readonly Container[], { idle }: Snapshot) =>
    running.length > 0 || idle.includes(service);
  if (!exists(old, before) || !exists(now, after)) {
    if (!plan.names(service)) yield { rule: 'replicas', text: `${subject} but was not named` };
    return;
  }
  const names = [service, String(now.length), ['replica', 'replicas']];
  if (!plan.names(...names)) yield { rule: 'replicas', text: `${subject}, which was not named` };
  else if (now.length < old.length && !plan.warns(...names))
    yield { rule: 'replicas', text: `${subject} without a warning` };
};

const checkWriters: Check = function* ({ service, old }, { stack, before, after }, plan) {
  for (const mount of mountsOf(old).filter(({ rows }) => rows.length > 0)) {
    const writers = ({ containers }: Snapshot) =>
      containers.filter(({ mounts }) =>
        mounts.some(({ volume, isWritable }) => volume === mount.volume && isWritable),
      );
    const services = [...new Set(writers(after).map((each) => each.service))];
    const isAdded = writers(before).length === 1 && services.length > 1;
    if (isAdded && !plan.warns(services, namesOf(mount, stack))) {
      const text = `${mount.volume} of ${service} got a second writer without a warning`;
      yield { rule: 'second-writer', text };
    }
  }
};

/** A reason is a named difference that the containers or the hosts' ports show, or a copy for which the service stops. */
const checkReplacement: Check = function* (change, success, plan) {
  const { service, old, now } = change;
  const { stack, before, after, recreated } = success;
  const isReplaced = old.some((a) => now.some((b) => a.slot === b.slot && a.id !== b.id));
  if (!isReplaced || recreated.has(service)) return;
  const lacking = (from: readonly Container[], others: readonly Container[]) =>
    mountsOf(from).filter(({ volume }) => !mountsOf(others).some((each) => each.volume === volume));
  const reasons = [
    ...(['variables', 'secrets', 'files'] as const).flatMap((field) => changedKeys(change, field)),
    // The plan names the changed files of a writable bind by its path in the container.
    ...mountsOf(now)
      .filter(({ volume }) =>
        changedKeys(change, 'files').some((key) => volume.includes(`-${key}-`)),
      )
      .map(({ path }) => path),
    ...(isDeepStrictEqual(old[0]?.networks, now[0]?.networks) ? [] : ['networks']),
    ...now.filter(({ imageId }) => imageId !== old[0]?.imageId).map(({ image }) => image),
    ...[...lacking(old, now), ...lacking(now, old)].flatMap((mount) => [
      mount.path,
      ...namesOf(mount, stack),
    ]),
    ...Object.keys({ ...before.endpoints, ...after.endpoints })
      .filter((endpoint) => before.endpoints[endpoint] !== after.endpoints[endpoint])
      .map(withoutProtocol),
  ];
  if (!plan.names(service, reasons) && !plan.names(service, 'Copy', 'stop'))
    yield { rule: 'replaced', text: `${service} was replaced without a reason, unlike in Compose` };
};

const CHECKS = [
  checkData,
  checkVariables,
  checkSecrets,
  checkImage,
  checkReplicas,
  checkWriters,
  checkReplacement,
];

function* checkEndpoints({ before, after }: Success, plan: Announcement): Iterable<Violation> {
  for (const endpoint of Object.keys({ ...before.endpoints, ...after.endpoints })) {
    const [was, is] = [before.endpoints[endpoint], after.endpoints[endpoint]];
    // Scaling to or from zero changes no port, although the port stops or starts to answer.
    const isScaled = was === undefined ? before.idle.includes(is ?? '') : after.idle.includes(was);
    if (was === is || isScaled) continue;
    const rule = /^\d/.test(endpoint) ? 'port' : 'host-name';
    const subject = `${endpoint} went from ${was ?? 'no service'} to ${is ?? 'no service'}`;
    const names = [[was, is].filter((service) => service !== undefined), withoutProtocol(endpoint)];
    // All ports of the test are those of a web server, so a new one is expected.
    const isSurprising = rule === 'host-name' && is === undefined;
    if (!plan.names(...names)) yield { rule, text: `${subject} but was not named` };
    else if (isSurprising && !plan.warns(...names))
      yield { rule, text: `${subject} without a warning` };
  }
}
