// The flags of `docker compose` that the project commands do not declare themselves. Each is translated to Shoal's
// flags, or rejected with the alternative.

export type ComposeFlag = Readonly<{
  short?: string;
  /** Set for a flag that takes a value. */
  value?: string;
}> &
  (
    | Readonly<{
        /** Returns the equivalent flags. There are none if Shoal always behaves as the flag requests. */
        becomes(value: string): readonly string[];
        /** A flag of Shoal that this flag overrides. */
        cancels?: string;
      }>
    | Readonly<{ advice: string }>
  );

/** Flags by their long names. If a command declares the same long name, only the short form applies. */
export type ComposeFlags = Readonly<Record<string, ComposeFlag>>;

const VALUE = { value: 'VALUE' } as const;
const ALWAYS = { becomes: () => [] } as const;

const NO_ANSI = 'omit it. For plain output, set TERM=dumb and NO_COLOR=1, or redirect the output';
const GRACE_PERIOD = 'set stop_grace_period in the Compose file';
const FOLLOW = 'a deployment shows no logs: run "shoal logs --follow" afterwards';
const EXIT_CODE =
  'use "shoal run SERVICE" for the exit code of a command. A failed deployment is rolled back by default';
const DEPLOY_FIRST = 'the task uses the deployed image, so run "shoal deploy" first';
const IN_THE_FILE = 'set it for the service in the Compose file, and run "shoal deploy"';
const FORWARD = 'a one-off task has no ports: use "shoal port-forward" for a running service';
const TASKS = 'use "shoal stack ps", with --format json for scripts';
const PRINT_FILE = 'use "docker compose config", which needs no daemon';

/** The flags that precede the command in `docker compose`. Shoal also accepts them after it. */
export const COMPOSE_GLOBAL_FLAGS: ComposeFlags = {
  file: { short: 'f', ...VALUE, becomes: (file) => [`--compose-file=${file}`] },
  'project-name': { short: 'p', ...VALUE, becomes: (stack) => [`--stack=${stack}`] },
  // Only the commands that read the whole file declare this flag. The others use the services that are deployed.
  profile: { ...VALUE, ...ALWAYS },
  compatibility: { advice: 'omit it, because Shoal always applies the deploy section' },
  'all-resources': { advice: 'omit it, or create the unused volumes and networks separately' },
  ansi: { ...VALUE, advice: NO_ANSI },
  progress: { ...VALUE, advice: NO_ANSI },
  parallel: { ...VALUE, advice: 'use depends_on and update_config.parallelism to limit updates' },
  'dry-run': { advice: 'to preview a deployment or a rollback, use "shoal stack diff"' },
};

const advised = (advice: string, names: string, flag: Pick<ComposeFlag, 'value'> = {}) =>
  Object.fromEntries(names.split(' ').map((name) => [name, { ...flag, advice }]));

/** The flags of `docker compose up` that also apply to a preview. */
const CHANGES: ComposeFlags = {
  'remove-orphans': { becomes: () => ['--prune'] },
  'quiet-pull': ALWAYS,
};

const UP: ComposeFlags = {
  ...CHANGES,
  wait: { ...ALWAYS, cancels: 'detach' },
  'wait-timeout': {
    ...VALUE,
    becomes: (seconds) => (seconds === '0' ? [] : [`--timeout=${seconds}s`]),
  },
  timeout: { short: 't', ...VALUE, advice: `${GRACE_PERIOD}, or use --timeout to limit the wait` },
  scale: { ...VALUE, advice: 'set deploy.replicas, or run "shoal scale SERVICE=REPLICAS"' },
  'no-build': { advice: 'remove the build section, for example with "build: !reset null"' },
  'quiet-build': { advice: 'redirect standard error, which has the output of builds' },
  'no-deps': { advice: 'omit it. A deployment updates only the services that have changed' },
  'no-start': { advice: 'set deploy.replicas to 0, or preview with "shoal stack diff"' },
  'no-recreate': { advice: 'run "shoal stack diff" to see which services would be updated' },
  'renew-anon-volumes': {
    short: 'V',
    advice: 'mount a tmpfs for data that must not survive an update',
  },
  watch: { short: 'w', advice: 'run "shoal deploy" again after each change' },
  ...advised(
    'run "shoal restart --recreate" after the deployment',
    'force-recreate always-recreate-deps',
  ),
  ...advised(EXIT_CODE, 'abort-on-container-exit abort-on-container-failure'),
  ...advised(EXIT_CODE, 'exit-code-from', VALUE),
  ...advised(FOLLOW, 'attach-dependencies menu no-log-prefix timestamps'),
  ...advised(FOLLOW, 'attach no-attach', VALUE),
};

const CONFIG: ComposeFlags = {
  ...CHANGES,
  quiet: { short: 'q', advice: 'redirect the output. The exit code reports an invalid file' },
  output: { short: 'o', ...VALUE, advice: PRINT_FILE },
  services: { advice: `${PRINT_FILE}, or "shoal stack services" for the deployed ones` },
  ...advised(PRINT_FILE, 'hash', VALUE),
  ...advised(PRINT_FILE, 'images models networks profiles variables volumes'),
  ...advised(PRINT_FILE, 'lock-image-digests resolve-image-digests no-consistency no-normalize'),
  ...advised(PRINT_FILE, 'no-env-resolution no-interpolate no-path-resolution'),
};

const PS: ComposeFlags = {
  orphans: ALWAYS,
  services: { advice: 'use "shoal stack services"' },
  quiet: { short: 'q', advice: TASKS },
  'no-trunc': { advice: TASKS },
  ...advised(TASKS, 'filter status', VALUE),
};

const NO_TTY = { 'no-TTY': { becomes: () => ['--no-tty'] } } as const;

const BY_COMMAND: Readonly<Record<string, ComposeFlags>> = {
  deploy: UP,
  'stack deploy': UP,
  'stack diff': CONFIG,
  status: PS,
  'stack ps': { ...PS, all: { short: 'a', ...ALWAYS } },
  scale: { 'no-deps': ALWAYS },
  restart: { 'no-deps': ALWAYS, timeout: { short: 't', ...VALUE, advice: GRACE_PERIOD } },
  exec: { ...NO_TTY, privileged: { advice: IN_THE_FILE } },
  run: {
    ...NO_TTY,
    'no-deps': ALWAYS,
    'quiet-pull': ALWAYS,
    'quiet-build': ALWAYS,
    build: { advice: DEPLOY_FIRST },
    pull: { ...VALUE, advice: DEPLOY_FIRST },
    'remove-orphans': { advice: 'use "shoal deploy --prune"' },
    detach: {
      short: 'd',
      advice: 'use "shoal exec -d", or a job for work that outlasts the command',
    },
    quiet: { short: 'q', advice: 'redirect the output' },
    name: { ...VALUE, advice: 'omit it. "shoal stack ps" lists the task as SERVICE.run' },
    'use-aliases': { advice: 'omit it. The name of a service never resolves to a one-off task' },
    publish: { short: 'p', ...VALUE, advice: `${FORWARD}. To select a stack, use --stack` },
    'service-ports': { short: 'P', advice: FORWARD },
    volume: { short: 'v', ...VALUE, advice: `pass files on standard input, or ${IN_THE_FILE}` },
    label: { short: 'l', ...VALUE, advice: IN_THE_FILE },
    ...advised(IN_THE_FILE, 'cap-add cap-drop', VALUE),
  },
  cp: {
    all: { advice: 'name one task, as SERVICE.N or by its ID' },
    archive: { short: 'a', advice: 'use "-" as the local path to copy a tar archive with owners' },
    'follow-link': { short: 'L', advice: 'name the target of the link' },
  },
  attach: {
    'sig-proxy': { advice: 'a signal always detaches: use "shoal restart" to stop a task' },
  },
};

/** Returns the flags of Compose that can follow the name of a project command. The first use of a short form applies. */
export function composeFlagsOf(path: string): ComposeFlags {
  const own = Object.hasOwn(BY_COMMAND, path) ? BY_COMMAND[path] : {};
  return { ...own, ...COMPOSE_GLOBAL_FLAGS, ...own };
}
