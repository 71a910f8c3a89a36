import type { RawImageConfig } from '../../image/raw-config.ts';
import type { FilesFrom, HistoryStep, Plan } from '../plan-types.ts';
import type { BaseImage } from './base-images.ts';

const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const SHELL = ['/bin/sh', '-c'];

/** The state of a stage while its instructions are evaluated. */
export type StageState = {
  files: FilesFrom;
  /** The image configuration, except for the parts that have their own fields below. */
  config: Omit<RawImageConfig, 'Env' | 'Labels' | 'ExposedPorts' | 'Volumes'>;
  /** The environment that is stored in the image. */
  readonly env: Map<string, string>;
  readonly labels: Map<string, string>;
  readonly ports: Set<string>;
  readonly volumes: Set<string>;
  author: string;
  /** The platform of the base image, such as `linux/amd64`. It can differ from the requested platform. */
  readonly platform: string;
  /** Variables from ENV and ARG, used for RUN and for expansion. The later definition wins. */
  readonly variables: Map<string, string>;
  /** All arguments declared with ARG, in order. Used for history entries. */
  readonly args: Map<string, string>;
  readonly history: HistoryStep[];
  readonly begin: Pick<Plan['result'], 'base' | 'baseContext'>;
  /** Whether this stage has its own CMD, which ENTRYPOINT then does not reset. */
  hasCmd: boolean;
  /** Whether this Dockerfile has set WORKDIR, so that later relative paths do not depend on the base image. */
  hasWorkingDir: boolean;
};

/** Returns the initial state of a stage that is based on an image, a context or `scratch`. */
export function firstState(
  files: FilesFrom,
  image: BaseImage | undefined,
  platform: string,
  begin: StageState['begin'],
): StageState {
  const { OnBuild: _, ...config } = image?.config ?? { WorkingDir: '/' };
  const state = stateOf(config, platform);
  if (!state.env.has('PATH')) {
    state.env.set('PATH', PATH);
    state.variables.set('PATH', PATH);
  }
  return { ...state, files, begin, author: image?.author ?? '' };
}

/** Returns a state that has the given configuration and no files. */
export function stateOf(all: RawImageConfig, platform = ''): StageState {
  const { Env = [], Labels = {}, ExposedPorts = {}, Volumes = {}, ...config } = all;
  const env = new Map(Env.map(pairOf));
  return {
    files: { kind: 'scratch' },
    config,
    env,
    labels: new Map(Object.entries(Labels)),
    ports: new Set(Object.keys(ExposedPorts)),
    volumes: new Set(Object.keys(Volumes)),
    author: '',
    platform,
    variables: new Map(env),
    args: new Map(),
    history: [],
    begin: { base: undefined },
    hasCmd: false,
    hasWorkingDir: false,
  };
}

/** Returns the initial state of a stage that is based on another stage. */
export function nextState(state: StageState): StageState {
  const { OnBuild: _, ...config } = state.config;
  return {
    ...state,
    config,
    env: new Map(state.env),
    labels: new Map(state.labels),
    ports: new Set(state.ports),
    volumes: new Set(state.volumes),
    // An ARG of the parent stage does not shadow ENV in this stage.
    variables: new Map([...state.variables, ...state.env]),
    args: new Map(state.args),
    history: [...state.history],
    hasCmd: false,
  };
}

/** Returns the image configuration for the current state. The request's labels take precedence. */
export function configOf(
  state: StageState,
  labels: Readonly<Record<string, string>>,
): RawImageConfig {
  const allLabels = new Map([...state.labels, ...Object.entries(labels)]);
  return {
    ...state.config,
    Env: [...state.env].map(([name, value]) => `${name}=${value}`),
    ...(allLabels.size > 0 ? { Labels: Object.fromEntries(allLabels) } : {}),
    ...(state.ports.size > 0 ? { ExposedPorts: keysOf(state.ports) } : {}),
    ...(state.volumes.size > 0 ? { Volumes: keysOf(state.volumes) } : {}),
  };
}

export const workingDirOf = ({ config }: StageState) => config.WorkingDir || '/';

export const shellOf = ({ config }: StageState) => config.Shell ?? SHELL;

const keysOf = (names: ReadonlySet<string>) =>
  Object.fromEntries([...names].map((name): [string, object] => [name, {}]));

function pairOf(entry: string): [string, string] {
  const equals = entry.indexOf('=');
  return equals < 0 ? [entry, ''] : [entry.slice(0, equals), entry.slice(equals + 1)];
}
