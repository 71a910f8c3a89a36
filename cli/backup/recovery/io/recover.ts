import { parseBackupName } from '../../../../shared/backups/names.ts';
import type { RecoveryJson } from '../../../../shared/docker/api/recovery.ts';
import { printable } from '../../../../shared/text/text.ts';
import { UsageError } from '../../../command-line/arguments.ts';
import type { Engine } from '../../../engine/io/engine.ts';
import { printLine, printText, warn } from '../../../output/io/output.ts';
import type { RestoreOptions } from '../../cluster.ts';
import type { SizedBackupSource } from '../../io/backup-source.ts';
import type { Passphrase } from '../../passphrase-variants.ts';
import { collisionText, expectedPairs, type Plan, pairsText, planText } from '../plan-text.ts';
import { requireKnownOrder, timeText, usableBackups } from '../point-in-time.ts';
import { checkChoices, chooseReplacements, type Pair, parseChoices } from '../replacements.ts';
import { serviceName } from '../state.ts';
import { withoutUnwritten } from '../unwritten.ts';
import { collisionsOf } from '../volume-placement.ts';
import { planVolumes, type StoredBackup, volumeTitle } from '../volume-plan.ts';
import { loadImages, missingImagesOf, storedImages } from './images.ts';
import {
  keepSshAddresses,
  lostHosts,
  promoteManagers,
  recordedPairs,
  waitForHosts,
} from './nodes.ts';
import { changeRecovery, readRecovery } from './progress.ts';
import { type OpenedState, withIntactState } from './read-state.ts';
import { restoreServices, type ServiceOptions } from './services.ts';
import { beginRecovery, type Situation, situationOf } from './start.ts';

export type RecoverOptions = ServiceOptions &
  Readonly<{
    source: SizedBackupSource;
    passphrase(): Promise<Passphrase>;
    /** Called after the plan is printed. The command stops if it returns false. */
    proceeds(): Promise<boolean>;
    restore: RestoreOptions;
    clusterId: string | undefined;
    /** 0 if not given, as is `nodes`. */
    untilMs: number;
    nodes: number;
    /** Entries of the form `LOST=NEW`. */
    choices: readonly string[];
    recreated: readonly string[];
    skipped: readonly string[];
  }>;

type Run = Readonly<{
  engine: Engine;
  options: RecoverOptions;
  passphrase: Passphrase;
  situation: Situation;
  opened: OpenedState;
}>;

/** Recovers a lost cluster on the daemon's host, or continues to. Throws if a service is still held at the end. */
export async function recoverCluster(engine: Engine, options: RecoverOptions): Promise<void> {
  const situation = await situationOf(engine);
  const begun = situation.kind === 'begun' ? situation.recovery : undefined;
  if (begun !== undefined) checkContinuation(begun, options);
  if (situation.kind === 'empty' && options.restore.advertiseAddress !== '')
    throw new UsageError('--advertise-addr does not apply: this node keeps its address');
  if (begun?.Finished) {
    printLine(`This cluster was already recovered from ${begun.Backup}. Nothing was changed.`);
    return;
  }
  const clusterId = begun ? parseBackupName(begun.Backup)?.clusterId : options.clusterId;
  const untilMs = begun?.UntilMs ?? options.untilMs;
  const backups = usableBackups(await options.source.files(), clusterId, untilMs);
  if (begun === undefined && untilMs === 0) requireKnownOrder(backups, Date.now());
  const states = backups.filter(({ name, volume }) => (begun ? name === begun.Backup : !volume));
  if (states.length === 0) throw new Error(`the target no longer contains ${begun?.Backup}`);
  const passphrase = await options.passphrase();
  await withIntactState(options.source, states, passphrase, async (opened) => {
    const run = { engine, options, passphrase, situation, opened };
    const plan = await planOf(run, backups);
    if (begun !== undefined) printLine('Continuing the recovery that has begun.\n');
    printText(planText(plan));
    if (await options.proceeds()) await carryOut(run, plan);
  });
}

function checkContinuation(
  { Backup, UntilMs, Drill }: RecoveryJson,
  options: RecoverOptions,
): void {
  const { untilMs, clusterId, restore } = options;
  const isOther =
    (untilMs !== 0 && untilMs !== UntilMs) ||
    (clusterId !== undefined && clusterId !== parseBackupName(Backup)?.clusterId) ||
    (restore.drill === true) !== Drill;
  if (!isOther) return;
  const flags = [
    Drill ? 'with --drill' : 'without --drill',
    UntilMs && `--at ${timeText(UntilMs)}`,
  ];
  throw new UsageError(
    `this cluster was restored from ${Backup} (${flags.filter(Boolean).join(', ')}): use the same options, or start again on new hosts`,
  );
}

async function planOf(
  { engine, options, passphrase, situation, opened }: Run,
  backups: readonly StoredBackup[],
): Promise<Plan> {
  const { backup, state } = opened;
  const isDrill = options.restore.drill === true;
  const unknown = options.released.find((name) => !state.services.map(serviceName).includes(name));
  if (unknown !== undefined)
    throw new UsageError(`invalid --release: the backup has no service ${unknown}`);
  if (isDrill && options.recreated.length > 0)
    throw new UsageError('--recreate-volume does not apply to a drill, which uses no CSI driver');
  const lost = lostHosts(state);
  const choices = parseChoices(options.choices, lost);
  const begun = situation.kind === 'begun' ? situation.recovery : undefined;
  const hosts = situation.kind === 'empty' ? situation.hosts : [];
  const pairs = begun
    ? await recordedPairs(engine, begun, lost)
    : hosts.length > 0 && options.nodes <= hosts.length
      ? chooseReplacements(lost, hosts, choices)
      : [];
  checkChoices(choices, pairs);
  const expected = begun?.Nodes ?? lost.filter(({ wasReady }) => wasReady).length;
  const nodes = Math.max(1, hosts.length, options.nodes || hosts.length || expected);
  // A volume that an earlier run has created again is empty, even if this run does not name it.
  const earlier = markedVolumes(begun, 'recreated');
  const planned = planVolumes(
    state,
    backups.filter(({ volume }) => volume !== ''),
    { stateAtMs: backup.atMs, recreated: [...options.recreated, ...earlier] },
  );
  const volumes = withoutUnwritten(planned, state, backup.atMs);
  for (const { name, services } of volumes.volumes) {
    const released = services.find((user) => begun?.Held.every(({ Name }) => Name !== user));
    if (released !== undefined && options.recreated.includes(name) && !earlier.includes(name))
      throw new UsageError(`cannot create volume ${name} again: service ${released} was released`);
  }
  const unplanned = options.skipped.find(
    (one) => !planned.volumes.some(({ name }) => name === one),
  );
  if (unplanned !== undefined)
    throw new UsageError(`invalid --skip-volume: the plan has no volume ${unplanned}`);
  const skipped = [...options.skipped, ...markedVolumes(begun, 'skipped')];
  const images = await storedImages(options.source, opened, passphrase.value);
  const missingImages = await missingImagesOf(engine, opened, images);
  const plan = {
    ...volumes,
    backup,
    state,
    lost,
    nodes,
    pairs,
    images,
    missingImages,
    skipped,
    isDrill,
  };
  checkCollisions({ ...plan, pairs: expectedPairs(plan) });
  return plan;
}

function markedVolumes(
  recovery: RecoveryJson | undefined,
  kind: 'recreated' | 'skipped',
): string[] {
  return (recovery?.Marks ?? []).flatMap((mark) =>
    mark.startsWith(`${kind} `) ? mark.slice(kind.length + 1) : [],
  );
}

function checkCollisions({ state, volumes, pairs, skipped }: Plan): void {
  const found = collisionsOf(volumes, pairs).find(
    ({ volume, isBlocking }) => isBlocking && !skipped.includes(volume.name),
  );
  if (found === undefined) return;
  const titles = [found.rival, found.volume].map((volume) => volumeTitle(state, volume));
  throw new Error(
    `the volumes ${titles.join(' and ')} belong to different services, so ${found.host.name} cannot get both: add a node, or choose the replacements with --node`,
  );
}

async function carryOut(run: Run, plan: Plan): Promise<void> {
  const { engine, options, passphrase, situation, opened } = run;
  if (situation.kind !== 'begun') {
    const recovery = { backup: plan.backup.name, untilMs: options.untilMs, nodes: plan.nodes };
    await beginRecovery(engine, situation, opened, passphrase, { ...options.restore, recovery });
    printLine('\nrestored the cluster, with all services held');
  }
  const pairs = await replaceNodes(run, plan);
  if (situation.kind === 'empty') await keepSshAddresses(engine, situation.nodes);
  await promoteManagers(engine, pairs);
  const failures = await loadImages(engine, options.source, plan.images);
  const missingImages = new Map([...plan.missingImages, ...failures]);
  const context = { engine, source: options.source, passphrase: passphrase.value };
  const failed = await restoreServices(context, { ...plan, pairs, missingImages }, options);

  for (const one of collisionsOf(plan.volumes, pairs)) warn(collisionText(plan.state, one));

  const { Held } = await readRecovery(engine);
  if (Held.length > 0) {
    const lines = Held.map(({ Name, Reason }) => `  ${Name}: ${Reason}`).join('\n');
    throw new Error(
      `these services are still held:\n${lines}\nProvide what is missing and run the command again, or add --release SERVICE to start without it. To start without a volume that has a backup, add --skip-volume VOLUME`,
    );
  }
  await changeRecovery(engine, { Action: 'finish' });
  if (failed > 0) {
    throw new Error(
      `all services are released, but ${failed} other volumes were not restored: restore them with "shoal backup restore"`,
    );
  }
  const next = plan.isDrill
    ? 'Delete the hosts when the drill is over.'
    : 'Point your DNS records at the new hosts. When you have checked the data, run "shoal backup resume".';
  printLine(`\nAll services are released. Follow them with "shoal service ls".\n${next}`);
}

async function replaceNodes({ engine, options, situation }: Run, plan: Plan): Promise<Pair[]> {
  const { lost, nodes } = plan;
  let { pairs } = plan;
  const isChosen = situation.kind === 'begun' && pairs.length > 0;
  if (!isChosen) {
    const isAutomatic = situation.kind === 'empty' && situation.hosts.length === nodes;
    const hosts = await waitForHosts(engine, lost, nodes, isAutomatic);
    pairs = chooseReplacements(lost, hosts, parseChoices(options.choices, lost));
    checkCollisions({ ...plan, pairs });
    if (!isAutomatic) printText(pairsText(pairs));
  }
  const Replacements = pairs.map((pair) => ({ LostID: pair.lost.id, NewID: pair.next.id }));
  await changeRecovery(engine, { Action: 'replace-nodes', Replacements });
  const names = printable(lost.map(({ name }) => name).join(', '));
  if (!isChosen) printLine(`removed the lost nodes ${names}`);
  return await recordedPairs(engine, await readRecovery(engine), lost);
}
