import type { ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { completions } from '../../shared/model/jobs/completions.ts';
import { expectedTasks } from '../../shared/model/service/expected-tasks.ts';
import { findingsJson } from '../../shared/project/plan/text.ts';
import { removeStack } from '../../shared/project/steps/apply.ts';
import { MAX_EXPIRY_MS, noteOf } from '../../shared/project/steps/release-limits.ts';
import { BUILD_ON_FLAG, parseBuildPlace } from '../build/build-options.ts';
import { withBuildLog } from '../build/io/build-log.ts';
import { serviceBuilder } from '../build/io/service-builder.ts';
import { oneArgument, requireArguments, UsageError } from '../command-line/arguments.ts';
import {
  type Call,
  command,
  type Flags,
  type Group,
  type Values,
} from '../command-line/command.ts';
import { parseTimeoutMs, TIMEOUT_FLAG } from '../command-line/timeout-flag.ts';
import type { Engine } from '../engine/io/engine.ts';
import { interruptible, RESUMABLE } from '../follow/io/interruptible.ts';
import { registryLogins } from '../image/io/registry-logins.ts';
import { printHint, printLine, printList, printOutput, warn } from '../output/io/output.ts';
import { announceRemoval } from '../output/io/removal.ts';
import { serviceRows, taskRows } from '../output/rows.ts';
import { deployedStack } from '../project/io/deployed-stack.ts';
import { argumentStack } from '../project/io/project.ts';
import type { ProjectFiles } from '../project/io/read-project.ts';
import { projectFiles } from '../project/io/selected-project.ts';
import { withProjectStack, withSelectedStack } from '../project/io/short-names.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { incompleteDataWarnings } from '../service/io/initializing-tasks.ts';
import { destructiveRefusal, PLAN_FLAGS, planText } from '../stack/ask/review.ts';
import { buildRefusals, builtImages } from '../stack/build/images.ts';
import {
  checkChange,
  copyTrial,
  deploy as deployChange,
  refuseBeforeBuild,
} from '../stack/deploy.ts';
import { changeText } from '../stack/diff.ts';
import {
  cancelRelease,
  cancelText,
  historyText,
  pruneReleases,
  releasesOf,
  requireReleases,
} from '../stack/history.ts';
import { type ChangeOptions, type StackChange, stackChange } from '../stack/plan/change.ts';
import { parseImageRules } from '../stack/plan/images.ts';
import { followRelease } from '../stack/release/follow.ts';
import { printRelease } from '../stack/report/report.ts';
import { reportingOf, VERBOSE_FLAG } from '../stack/report/reporting.ts';
import { rollBackStack, rollbackDifference } from '../stack/rollback.ts';
import { traefikRoutes } from '../stack/traefik-routes.ts';
import { nodesOfTasks } from '../task/io/task-nodes.ts';
import { traefikText } from '../traefik/text.ts';
import { DETACH } from './service.ts';

const FILES = {
  ...PROJECT_FLAGS,
  'compose-file': {
    short: 'c',
    value: 'FILE',
    many: true,
    about:
      'Path of a Compose file, or "-" for standard input. Later files override earlier ones (default: compose.yaml)',
  },
  profile: { value: 'NAME', many: true, about: 'Enable a Compose profile' },
  prune: { about: 'Remove services that are no longer in the Compose files' },
  'accept-changes': {
    about: 'Give existing services the Compose meaning of their keys, as listed by "stack diff"',
  },
  'with-registry-auth': {
    about: 'Send the registry credentials from "shoal login" or "docker login" to the nodes',
  },
  pull: {
    value: 'WHEN',
    about:
      'Pull the images of tags that have moved: always, missing, never or policy (default: policy)',
  },
  'resolve-image': {
    value: 'WHEN',
    about:
      'Query the registry to resolve image digests: always (as "--pull always"), changed or never',
  },
} as const satisfies Flags;

/** Throws if a project must not be deployed under a name. */
type NameCheck = (project: ProjectFiles, stack: string) => Promise<void>;

async function changeOf(
  engine: Engine,
  flags: Values<typeof FILES>,
  rest: readonly string[],
  {
    checkName,
    ...building
  }: Pick<ChangeOptions, 'build' | 'beforeBuild' | 'hidesVariables'> &
    Readonly<{ checkName?: NameCheck | undefined }> = {},
): Promise<StackChange> {
  if (flags['with-registry-auth']) engine.useLogins(await registryLogins());
  const project = await projectFiles(flags, flags.profile);
  const stack = await deployedStack(engine, project, flags, rest);
  await checkName?.(project, stack);
  return stackChange(engine, project, {
    stack,
    imageRules: parseImageRules(flags.pull, flags['resolve-image'], Date.now()),
    prune: flags.prune ?? false,
    acceptChanges: flags['accept-changes'] ?? false,
    ...building,
  });
}

const NOTE = {
  note: { value: 'TEXT', about: 'Record a note with the release, such as the commit' },
} as const satisfies Flags;

const RELEASE_FLAGS = {
  ...VERBOSE_FLAG,
  timeout: {
    ...TIMEOUT_FLAG.timeout,
    about:
      'Maximum time for each wait for services (default: 15m, plus the timeouts of pre_start steps)',
  },
  'allow-downtime': {
    about: 'Update services even if that leaves them with too few ready replicas',
  },
  'allow-shared-volumes': {
    about: 'Let services write to a volume or a host path that another stack writes to',
  },
} as const satisfies Flags;

function releaseTimeoutMs(timeout: string | undefined): number | undefined {
  return timeout === undefined ? undefined : Math.ceil(parseTimeoutMs(timeout));
}

function parseExpiryMs(expires: string | undefined): number | undefined {
  if (expires === undefined) return undefined;
  if (expires === 'never') return 0;
  const ms = parseDuration(expires);
  if (ms && ms <= MAX_EXPIRY_MS) return Math.ceil(ms);
  throw new UsageError(
    `invalid --expires "${expires}": expected a duration of at most ten years, for example 72h, or never`,
  );
}

function parseRelease(flag: string, text: string): number {
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  throw new UsageError(`invalid ${flag} "${text}": expected a number from "shoal stack history"`);
}

export const DEPLOY_FLAGS = {
  ...FILES,
  ...BUILD_ON_FLAG,
  ...PLAN_FLAGS,
  ...RELEASE_FLAGS,
  ...DETACH,
  atomic: { about: 'Roll back all services if one of them fails' },
  ...NOTE,
  expires: {
    value: 'DURATION',
    about: 'Remove a new stack after this time, such as 72h. "never" makes such a stack permanent',
  },
} as const satisfies Flags;

export async function deployStack(
  { engine, flags, rest }: Call<typeof DEPLOY_FLAGS>,
  checkName?: NameCheck,
): Promise<void> {
  const reporting = reportingOf(flags);
  const options = {
    reporting,
    detach: flags.detach ?? false,
    withinMs: parseTimeoutMs(flags.timeout),
    timeoutMs: releaseTimeoutMs(flags.timeout),
    atomic: flags.atomic,
    allowDowntime: flags['allow-downtime'],
    allowSharedVolumes: flags['allow-shared-volumes'],
    note: flags.note && noteOf(flags.note),
    expiresInMs: parseExpiryMs(flags.expires),
    consent: flags,
  };
  let outcome = 'no service was changed';
  const run = async (signal: AbortSignal) => {
    const place = parseBuildPlace(flags['build-on']);
    const builder = serviceBuilder(engine, place, { isDisposable: true });
    const change = await changeOf(engine, flags, rest, {
      build: (all) =>
        builtImages(builder, all, place, (names, run) =>
          withBuildLog(names, run, { signal, isVerbose: reporting.isVerbose }),
        ),
      ...(!flags['allow-destructive'] && {
        beforeBuild: (preview) => refuseBeforeBuild(engine, preview, options),
      }),
      checkName,
    });
    reporting.advice.load(change.live);
    for (const note of change.notes) {
      const topic = change.standingNotes.get(note);
      if (topic === undefined || reporting.advice.isDue(topic)) warn(note);
    }
    outcome = RESUMABLE;
    await deployChange(engine, change, { ...options, signal });
  };
  await interruptible(engine, run, () => outcome);
}

const deploy = command({
  name: 'deploy',
  about: 'Deploy a new stack or update an existing stack from Compose files',
  takes: '[STACK]',
  waits: true,
  flags: DEPLOY_FLAGS,
  examples: [
    'shoal stack deploy -c compose.yaml shop',
    'shoal stack deploy --atomic --note "$(git rev-parse --short HEAD)" shop',
    'shoal stack deploy --expires 72h shop-pr-12',
    'shoal stack deploy -c compose.yaml -c production.yaml --prune shop',
  ],
  run: deployStack,
});

const diff = command({
  name: 'diff',
  about:
    'Show what "stack deploy" would change, without applying it. Exits with 1 if the deployment would be rejected',
  takes: '[STACK]',
  flags: {
    ...FILES,
    ...BUILD_ON_FLAG,
    'allow-destructive': { about: 'Do not count a destructive change as a reason for rejection' },
    release: {
      value: 'RELEASE',
      about: 'Show what a rollback to this release would change, instead of reading Compose files',
    },
  },
  examples: ['shoal stack diff -c compose.yaml shop', 'shoal stack diff --release 4 shop'],
  async run({ engine, flags, rest }) {
    if (flags.release !== undefined) {
      const other = (Object.keys(FILES) as (keyof typeof FILES)[]).find(
        (name) => flags[name] && !['environment', 'stack', 'project-directory'].includes(name),
      );
      if (other) throw new UsageError(`--release cannot be combined with --${other}`);
      const to = parseRelease('--release', flags.release);
      const stack = await argumentStack(engine, flags, rest);
      const output = await rollbackDifference(engine, stack, to);
      for (const note of output.notes) warn(note);
      printOutput(flags, output);
      return;
    }
    const place = parseBuildPlace(flags['build-on']);
    const change = await changeOf(engine, flags, rest, { hidesVariables: true });
    for (const note of change.notes) warn(note);
    const { findings, ...checked } = await checkChange(engine, change, { consent: flags });
    const destructive = flags['allow-destructive']
      ? undefined
      : await destructiveRefusal(findings, copyTrial(engine, change, { consent: flags }));
    const refusals = [
      ...(await buildRefusals(change.builds, place)),
      ...checked.refusals,
      ...(destructive === undefined ? [] : [destructive]),
    ];
    for (const warning of checked.warnings) warn(warning);
    for (const refusal of refusals) warn(`the deployment would fail: ${refusal}`);
    const steps = [
      ...change.conversions.map(({ Volume }) => ({ kind: 'convert-volume', name: Volume })),
      ...change.steps.map(({ kind, name }) => ({ kind, name })),
    ];
    const traefik = await traefikRoutes(engine, change.specs);
    const { stack, plan } = change;
    const json = {
      files: plan.files,
      plan: findingsJson(findings),
      steps,
      difference: change.difference,
      notes: [...change.notes, ...checked.warnings],
      others: change.others,
      storage: change.storage.summary.map(({ text, volume }) => ({ text, volume })),
      held: change.held,
      refusals,
      traefik,
    };
    const review = planText(engine, { stack, files: plan.files, findings });
    // Scripts compare the whole output with "No changes.".
    if (findings.length === 0 && flags.format !== 'json') printHint(review.trimEnd());
    const heading = findings.length === 0 ? '' : `${review}\n`;
    printOutput(flags, { json, text: heading + changeText(change) + traefikText(traefik) });
    if (refusals.length > 0) process.exitCode = 1;
  },
});

const history = command({
  name: 'history',
  about: 'List the releases of a stack',
  takes: 'STACK',
  examples: ['shoal stack history', 'shoal stack history shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    await requireReleases(engine, '"stack history"');
    const releases = await releasesOf(engine, stack);
    if (releases.length === 0) {
      await servicesOf(engine, stack);
      warn(`stack ${stack} has no releases: "shoal stack deploy" records them`);
    }
    printOutput(flags, { json: releases, text: historyText(releases, Date.now()) });
  },
});

export const rollback = command({
  name: 'rollback',
  about:
    'Return the services of a stack to an earlier release. Volumes and secrets keep their content',
  takes: 'STACK',
  flags: {
    to: { value: 'RELEASE', about: 'Release to return to (default: the previous successful one)' },
    'allow-empty-volumes': {
      about:
        'Start services without their data if an earlier volume or bind source no longer exists',
    },
    ...PLAN_FLAGS,
    ...NOTE,
    ...RELEASE_FLAGS,
    ...TIMEOUT_FLAG,
    ...DETACH,
  },
  waits: true,
  examples: ['shoal stack rollback shop', 'shoal stack rollback --to 4 shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    const body = {
      To: flags.to === undefined ? 0 : parseRelease('--to', flags.to),
      Note: flags.note && noteOf(flags.note),
      TimeoutMs: releaseTimeoutMs(flags.timeout),
      AllowDowntime: flags['allow-downtime'],
      KeepData: flags['keep-data'],
      AllowEmptyVolumes: flags['allow-empty-volumes'],
      AllowSharedVolumes: flags['allow-shared-volumes'],
    };
    const reporting = reportingOf(flags);
    const options = {
      isVerbose: reporting.isVerbose,
      yes: flags.yes ?? false,
      allowDestructive: flags['allow-destructive'] ?? false,
    };
    await interruptible(engine, async (signal) => {
      const { Release } = await rollBackStack(engine, stack, body, options);
      if (Release === undefined) printLine('No changes.');
      else
        await printRelease(
          engine,
          await followRelease(engine, Release, {
            signal,
            detach: flags.detach ?? false,
            reporting,
          }),
          reporting,
        );
    });
  },
});

const cancel = command({
  name: 'cancel',
  about:
    'End the release in progress without its remaining changes, and without a rollback. Updates that have begun continue',
  takes: 'STACK',
  examples: ['shoal stack cancel shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    await requireReleases(engine, '"stack cancel"');
    const release = await cancelRelease(engine, stack);
    printOutput(flags, { json: release, text: cancelText(release) });
  },
});

const prune = command({
  name: 'prune',
  about:
    'Remove old releases of a stack to free their images and shipped files. You cannot roll back to them afterwards',
  takes: 'STACK',
  flags: {
    keep: {
      value: 'NUMBER',
      about: 'Number of successful releases to keep, including the current one (default: 2)',
    },
  },
  examples: ['shoal stack prune shop', 'shoal stack prune --keep 5 shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    const { keep = '2' } = flags;
    if (!/^[1-9]\d{0,5}$/.test(keep))
      throw new UsageError(`invalid --keep "${keep}": expected a positive number`);
    await requireReleases(engine, '"stack prune"');
    const json = await pruneReleases(engine, stack, Number(keep));
    const count = `${json.Removed} ${json.Removed === 1 ? 'release' : 'releases'}`;
    printOutput(flags, { json, text: `removed ${count} of stack ${stack}\n` });
  },
});

const ofStack = (stack: string) => ({ label: [`${STACK_LABEL}=${stack}`] });

async function servicesOf(engine: Engine, stack: string): Promise<readonly ServiceJson[]> {
  const services = await engine.get<ServiceJson[]>('/services?status=true', ofStack(stack));
  if (services.length === 0) throw new Error(`stack "${stack}" not found: see "shoal stack ls"`);
  return services;
}

const ls = command({
  name: 'ls',
  about: 'List stacks',
  examples: ['shoal stack ls'],
  async run({ engine, flags }) {
    const services = await engine.get<ServiceJson[]>('/services?status=true', {
      label: [STACK_LABEL],
    });
    const stacks = Map.groupBy(services, ({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? '');
    const rows = [...stacks].sort(([a], [b]) => a.localeCompare(b, 'en'));
    const sum = (all: readonly ServiceJson[], count: (service: ServiceJson) => number) =>
      all
        .filter((service) => completions(service) === undefined)
        .reduce((total, service) => total + count(service), 0);
    const running = ({ ServiceStatus }: ServiceJson) => ServiceStatus?.RunningTasks ?? 0;
    printList(
      flags,
      rows.map(([Name, all]) => ({ Name, Services: all.length })),
      {
        headings: ['NAME', 'SERVICES', 'TASKS'],
        rows: rows.map(([name, all]) => [
          name,
          String(all.length),
          `${sum(all, running)}/${sum(all, expectedTasks)}`,
        ]),
      },
    );
  },
});

const services = command({
  name: 'services',
  about: 'List the services of a stack',
  takes: 'STACK',
  examples: ['shoal stack services shop'],
  async run({ engine, flags, rest }) {
    const found = await servicesOf(engine, oneArgument(rest, 'a stack name'));
    printList(flags, found, serviceRows(found));
  },
});

const ps = command({
  name: 'ps',
  about: 'List the tasks of a stack',
  takes: 'STACK',
  examples: ['shoal stack ps shop'],
  async run({ engine, flags, rest }) {
    const found = await servicesOf(engine, oneArgument(rest, 'a stack name'));
    const tasks = await engine.get<TaskJson[]>('/tasks', { service: found.map(({ ID }) => ID) });
    const nodes = await nodesOfTasks(engine, tasks);
    printList(flags, tasks, taskRows(tasks, nodes, found, Date.now()));
  },
});

const rm = command({
  name: 'rm',
  about:
    'Remove one or more stacks with their releases, services, secrets, configs and networks. Volumes are kept',
  takes: 'STACK...',
  examples: ['shoal stack rm shop', 'shoal stack rm --environment staging'],
  async run({ engine, rest }) {
    for (const stack of requireArguments(rest, 'a stack name')) {
      const warnings = await incompleteDataWarnings(
        engine,
        { label: [`${STACK_LABEL}=${stack}`] },
        'removal',
      );
      announceRemoval(engine, `stack ${stack}`);
      const found = await removeStack(
        engine,
        stack,
        (what) => printLine(`Removing ${what}`),
        (reason) => warn(`${reason}, so it was kept`),
      );
      if (!found) throw new Error(`stack "${stack}" not found: see "shoal stack ls"`);
      warnings.forEach(warn);
    }
  },
});

export const stack: Group = {
  name: 'stack',
  about: 'Manage stacks',
  commands: [
    deploy,
    diff,
    ...[history, rollback, cancel, prune].map(withProjectStack),
    ls,
    ...[services, ps].map(withProjectStack),
    withSelectedStack(rm),
  ],
};
