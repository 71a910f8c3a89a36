// Enforces the layering rules. Core files must not import Node modules or npm packages. Every file is a core file except
// those matched here: io/ directories, composition roots and generated code.
const roots = ['(^|/)main\\.ts$', '^(agent|manager/server|shared)/[^/]+/open\\.ts$'];
const edge = [...roots, '/io/', '^shared/gen/'];
// Libraries that perform no I/O. Core files may import them.
const pureLibraries = [
  '^(node:)?(buffer|path)$',
  '(^|node_modules/)(@exodus/bytes|lru-cache)(/|$)',
];
// The subsystems of each daemon, from top to bottom. test/modules.test.ts checks for cycles between the modules inside them.
const subsystems = {
  agent: ['cluster', 'api', 'settings', 'builder', 'containers', 'image', 'network', 'host'],
  manager: [
    'server',
    'operations',
    'nodes',
    'api',
    'problems',
    'autoscaler',
    'integrations',
    'scheduling',
    'safety',
    'model',
    'store',
    'raft',
  ],
};
const subsystemRules = Object.entries(subsystems).flatMap(([program, names]) => [
  ...names.slice(1).map((name, index) => ({
    name: `${program}-${name}-imports-downward`,
    severity: 'error',
    from: { path: `^${program}/${name}/` },
    to: { path: `^${program}/(${names.slice(0, index + 1).join('|')})/` },
  })),
  {
    // A new directory must be added to `subsystems`, or the rules above would not cover it.
    name: `${program}-has-only-known-subsystems`,
    severity: 'error',
    from: {},
    to: { path: `^${program}/`, pathNot: `^${program}/(${names.join('|')})/` },
  },
]);
module.exports = {
  forbidden: [
    {
      name: 'programs-apart',
      severity: 'error',
      from: { path: '^(manager|agent|cli)/' },
      to: { path: '^(manager|agent|cli)/', pathNot: '^$1/' },
    },
    {
      name: 'web-is-a-client',
      severity: 'error',
      from: { path: '^web/' },
      to: { path: '^(manager|agent|cli|deploy|test)/' },
    },
    {
      name: 'web-runs-in-browsers',
      severity: 'error',
      from: { path: '^web/' },
      to: {
        dependencyTypes: ['core', 'npm'],
        pathNot: 'node_modules/(preact|uplot|@xterm|diff|js-yaml)/',
      },
    },
    {
      name: 'programs-serve-web-as-files',
      severity: 'error',
      from: { path: '^(shared|manager|agent|cli)/' },
      to: { path: '^web/' },
    },
    {
      name: 'shared-is-the-floor',
      severity: 'error',
      from: { path: '^shared/' },
      to: { path: '^(manager|agent|cli|deploy|test)/' },
    },
    {
      name: 'no-test-code-in-programs',
      severity: 'error',
      from: { path: '^(shared|manager|agent|cli)/' },
      to: { path: '^(test|deploy|docs)/' },
    },
    {
      // Covers lazy imports. test/deploy/dependencies.test.ts checks that every dependency is in the packages.
      name: 'programs-import-only-dependencies',
      severity: 'error',
      from: { path: '^(shared|manager|agent|cli|web)/' },
      to: { dependencyTypes: ['npm-dev', 'npm-no-pkg', 'npm-unknown', 'unknown'] },
    },
    {
      name: 'io-at-the-edge',
      severity: 'error',
      from: { path: '^(shared|manager|agent|cli)/', pathNot: edge },
      to: { dependencyTypes: ['core', 'npm'], pathNot: pureLibraries },
    },
    {
      name: 'tsyringe-only-in-roots',
      severity: 'error',
      from: { pathNot: roots },
      to: { path: 'node_modules/(tsyringe|reflect-metadata)/' },
    },
    {
      name: 'only-roots-import-roots',
      severity: 'error',
      from: { pathNot: roots },
      to: { path: roots },
    },
    ...subsystemRules,
    {
      // The store's writer rejects the stop of a running task unless safety/stop.ts has approved it.
      name: 'only-safety-approves-stops',
      severity: 'error',
      from: { path: '^manager/', pathNot: '^manager/(safety/stop|store/writer)\\.ts$' },
      to: { path: '^manager/store/stop-gate\\.ts$' },
    },
    {
      // The store's writer rejects a second writer of some data unless safety/start.ts has approved it.
      name: 'only-safety-approves-starts',
      severity: 'error',
      from: { path: '^manager/', pathNot: '^manager/(safety/start|store/writer)\\.ts$' },
      to: { path: '^manager/store/start-gate\\.ts$' },
    },
    {
      // An operation records a permission, and the orchestrator then stops the tasks.
      name: 'operations-do-not-edit-tasks',
      severity: 'error',
      from: { path: '^manager/(server|operations|nodes|integrations)/' },
      to: { path: '^manager/scheduling/orchestrator/draft\\.ts$' },
    },
    {
      name: 'no-cycles',
      severity: 'error',
      from: { pathNot: '^shared/gen/' },
      to: { circular: true },
    },
  ],
  options: {
    tsPreCompilationDeps: true,
    doNotFollow: { path: 'node_modules' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default'],
    },
  },
};
