// Fixtures for build plans and requests, so that tests can run the build engine without the Dockerfile frontend.
import type { CopyStep, FilesFrom, Plan, RunStep, Step } from '../../agent/builder/plan-types.ts';
import type { BuildRequest, ContextFiles } from '../../agent/builder/types.ts';

export function runStep(script: string, fields: Partial<RunStep> = {}): RunStep {
  return {
    kind: 'run',
    args: ['/bin/sh', '-c', script],
    env: ['PATH=/bin'],
    uncountedEnv: [],
    workingDir: '/',
    user: '',
    network: 'none',
    isPrivileged: false,
    mounts: [],
    scripts: [],
    ...fields,
  };
}

export function copyStep(
  pattern: string,
  target: string,
  fields: Partial<CopyStep> = {},
  from: FilesFrom = { kind: 'context', name: '' },
): CopyStep {
  return {
    kind: 'copy',
    sources: [{ kind: 'files', from, pattern, unpack: false }],
    target,
    owner: '',
    mode: '',
    isLinked: false,
    keepParents: false,
    exclude: [],
    ...fields,
  };
}

/** Returns a plan in which each step builds on the previous one, unless the step specifies a `base`. */
export function plan(
  steps: readonly (Step['work'] | Readonly<{ base: FilesFrom; work: Step['work'] }>)[],
  fields: Partial<Plan['result']> = {},
  image = 'box:1',
): Plan {
  const from: FilesFrom = { kind: 'image', reference: image, platform: '' };
  const all = steps.map((step, index): Step => {
    const { base, work } =
      'work' in step
        ? step
        : { work: step, base: index === 0 ? from : ({ kind: 'step', step: index - 1 } as const) };
    const title = `[stage-0 ${index + 2}/${steps.length + 1}] ${work.kind}`;
    return {
      base,
      work,
      stage: '0',
      title,
      firstLine: index + 2,
      lastLine: index + 2,
      ignoresCache: false,
    };
  });
  return {
    steps: all,
    result: {
      files: all.length === 0 ? from : { kind: 'step', step: all.length - 1 },
      base: { reference: image, platform: '' },
      config: { Cmd: ['/bin/sh'] },
      author: '',
      history: all.map(({ work }, step) => ({
        createdBy: work.kind,
        step,
        text: work.kind,
        comment: '',
      })),
      platform: '',
      ...fields,
    },
    warnings: [],
  };
}

export function folderContext(folder: string): ContextFiles {
  return { directory: async () => folder, close: async () => undefined };
}

export function buildRequest(fields: Partial<BuildRequest> = {}): BuildRequest {
  return {
    dockerfile: { name: 'Dockerfile', content: Buffer.from('FROM box:1\n') },
    ignore: '',
    context: undefined,
    namedContexts: new Map(),
    target: '',
    platform: '',
    args: {},
    labels: {},
    noCache: false,
    pull: false,
    cacheFrom: [],
    network: 'none',
    extraHosts: [],
    hostname: '',
    limits: {},
    squash: false,
    client: {
      secret: async () => undefined,
      sshSocket: async () => undefined,
      credentials: async () => undefined,
    },
    ...fields,
  };
}
