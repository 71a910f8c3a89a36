import { ShoalError } from '../../../shared/errors.ts';
import type { PluginConfig, PluginRecord, Setting } from './types.ts';

type Settings = PluginRecord['settings'];
type Target = Readonly<{ setting: Setting; field: string }>;

const MAX_VALUE_CHARS = 65_536;

/** Applies the `NAME[.FIELD]=VALUE` arguments of `docker plugin set`. Throws `invalid-argument` if one is not allowed. */
export function withAssignments(
  config: PluginConfig,
  before: Settings,
  assignments: readonly string[],
): Settings {
  const after = new Map(Object.entries(before));
  for (const assignment of assignments) {
    const [key = '', ...rest] = assignment.split('=');
    const value = rest.join('=');
    if (key === '') throw invalid('invalid format: use NAME[.FIELD]=VALUE');
    if (value.length > MAX_VALUE_CHARS || value.includes('\0')) {
      throw invalid(
        `the value of "${key}" must have at most ${MAX_VALUE_CHARS} characters and no null character`,
      );
    }
    after.set(keyOf(targetOf(config, key)), value);
  }
  return Object.fromEntries(after);
}

/** Returns the settings that a new version of a plugin still allows. */
export function stillSettable(config: PluginConfig, settings: Settings): Settings {
  const allowed = new Set(targetsOf(config).filter(isSettable).map(keyOf));
  return Object.fromEntries(Object.entries(settings).filter(([key]) => allowed.has(key)));
}

/** Returns the configuration with the settings in place of its default values. */
export function effectiveConfig(config: PluginConfig, settings: Settings): PluginConfig {
  const get = (setting: Setting, field: string) =>
    isSettable({ setting, field }) ? settings[keyOf({ setting, field })] : undefined;
  const { Args, Env, Mounts, Linux } = config;
  return {
    ...config,
    Args: { ...Args, Value: get(Args, 'value')?.split(' ').filter(Boolean) ?? Args.Value },
    Env: Env?.map((each) => ({ ...each, Value: get(each, 'value') ?? each.Value })) ?? null,
    Mounts:
      Mounts?.map((each) => ({ ...each, Source: get(each, 'source') ?? each.Source })) ?? null,
    Linux: {
      ...Linux,
      Devices:
        Linux.Devices?.map((each) => ({ ...each, Path: get(each, 'path') ?? each.Path })) ?? null,
    },
  };
}

function targetOf(config: PluginConfig, key: string): Target {
  const targets = targetsOf(config);
  const named = (name: string) => targets.find(({ setting }) => setting.Name === name);
  // A name can contain dots, so the whole key is tried as a name first.
  const dot = named(key) === undefined ? key.lastIndexOf('.') : -1;
  const name = dot > 0 ? key.slice(0, dot) : key;
  const target = named(name);
  if (target === undefined) {
    throw invalid(`setting "${name}" not found in the plugin configuration`);
  }
  const isOtherField = dot > 0 && key.slice(dot + 1) !== target.field;
  if (isOtherField || !isSettable(target)) throw invalid(`"${key}" is not settable`);
  return target;
}

function targetsOf({ Env, Mounts, Linux, Args }: PluginConfig): Target[] {
  return [
    ...(Env ?? []).map((setting) => ({ setting, field: 'value' })),
    ...(Mounts ?? []).map((setting) => ({ setting, field: 'source' })),
    ...(Linux.Devices ?? []).map((setting) => ({ setting, field: 'path' })),
    { setting: Args, field: 'value' },
  ];
}

const isSettable = ({ setting, field }: Target) => setting.Settable?.includes(field) ?? false;
const keyOf = ({ setting, field }: Target) => `${setting.Name}.${field}`;
const invalid = (message: string) => new ShoalError('invalid-argument', message);
