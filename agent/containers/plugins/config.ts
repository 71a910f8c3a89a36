import { ShoalError } from '../../../shared/errors.ts';
import { isObject, parseJson } from '../../../shared/json/fields.ts';
import type { PluginConfig, Setting } from './types.ts';

export const MAX_CONFIG_BYTES = 1 << 20;
const MAX_ID = 2 ** 32 - 2;
/** The longest socket name that fits in a socket address below the default run directory. */
const SOCKET_NAME = /^\w[\w.-]{0,63}$/;
const INTERFACE_TYPE = /^[\w.-]+\.[\w-]+\/[\w.-]+$/;

/** Parses and validates a plugin's config.json. Throws `invalid-argument` that names the field. */
export function parsePluginConfig(text: string): PluginConfig {
  const json = parseJson(text);
  if (!isObject(json)) throw invalid('config.json', 'must be a JSON object');
  const root = new Field(json, '');
  const [args, api, linux] = [root.at('args'), root.at('interface'), root.at('linux')];
  const [uid, gid] = [root.at('user').at('uid').id(), root.at('user').at('gid').id()];
  const version = root.at('dockerVersion').text();
  const scheme = api.at('protocolScheme').text();
  const rootfs = root.at('rootfs');
  const config: PluginConfig = {
    Args: { ...settingOf(args), Value: args.at('value').texts() },
    Description: root.at('description').text(),
    ...(version !== '' && { DockerVersion: version }),
    Documentation: root.at('documentation').text(),
    Entrypoint: root.at('entrypoint').texts(),
    Env: root.at('env').list((each) => ({ ...settingOf(each), Value: each.at('value').orNull() })),
    Interface: {
      ...(scheme !== '' && { ProtocolScheme: scheme }),
      Socket: api.at('socket').text(),
      Types: api.at('types').texts() ?? [],
    },
    IpcHost: root.at('ipcHost').flag(),
    Linux: {
      AllowAllDevices: linux.at('allowAllDevices').flag(),
      Capabilities: linux.at('capabilities').texts(),
      Devices: linux
        .at('devices')
        .list((each) => ({ ...settingOf(each), Path: each.at('path').orNull() })),
    },
    Mounts: root.at('mounts').list((each) => ({
      ...settingOf(each),
      Destination: each.at('destination').text(),
      Options: each.at('options').texts(),
      Source: each.at('source').orNull(),
      Type: each.at('type').text(),
    })),
    Network: { Type: root.at('network').at('type').text() },
    PidHost: root.at('pidHost').flag(),
    PropagatedMount: root.at('propagatedMount').text(),
    User: { ...(gid > 0 && { GID: gid }), ...(uid > 0 && { UID: uid }) },
    WorkDir: root.at('workDir').text(),
    ...(rootfs.isSet && {
      rootfs: { diff_ids: rootfs.at('diff_ids').texts(), type: rootfs.at('type').text() },
    }),
  };
  validate(config);
  return config;
}

function validate({ Interface: { Socket, Types }, PropagatedMount, Env }: PluginConfig): void {
  if (!SOCKET_NAME.test(Socket)) {
    throw invalid('interface.socket', 'must be a file name of at most 64 characters');
  }
  if (Types.length === 0 || !Types.every((type) => INTERFACE_TYPE.test(type))) {
    throw invalid('interface.types', 'must list types such as "docker.volumedriver/1.0"');
  }
  const parts = PropagatedMount.split('/').filter((part) => part !== '' && part !== '.');
  if (PropagatedMount !== '' && (parts.length === 0 || parts.includes('..'))) {
    throw invalid('propagatedMount', 'must be a directory below the root, without ".."');
  }
  if (Env?.some(({ Name }) => Name === '' || Name.includes('='))) {
    throw invalid('env', 'must have names that are not empty and contain no "="');
  }
}

function settingOf(field: Field): Setting {
  return {
    Description: field.at('description').text(),
    Name: field.at('name').text(),
    Settable: field.at('settable').texts(),
  };
}

/** Reads JSON as Go does. Keys match in any case, the last match wins, and null is the zero value. */
class Field {
  readonly #value: unknown;
  readonly #path: string;

  constructor(value: unknown, path: string) {
    this.#value = value ?? undefined;
    this.#path = path;
  }

  get isSet(): boolean {
    return this.#value !== undefined;
  }

  at(name: string): Field {
    const fields = this.#value ?? {};
    if (!isObject(fields)) throw invalid(this.#path, 'must be an object');
    const key = Object.keys(fields).findLast((each) => each.toLowerCase() === name.toLowerCase());
    return new Field(key && fields[key], this.#path === '' ? name : `${this.#path}.${name}`);
  }

  text(): string {
    const value = this.#value ?? '';
    if (typeof value === 'string' && !value.includes('\0')) return value;
    throw invalid(this.#path, 'must be a string without null characters');
  }

  orNull(): string | null {
    return this.isSet ? this.text() : null;
  }

  flag(): boolean {
    const value = this.#value ?? false;
    if (typeof value === 'boolean') return value;
    throw invalid(this.#path, 'must be true or false');
  }

  id(): number {
    const value = this.#value ?? 0;
    if (typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= MAX_ID) {
      return value;
    }
    throw invalid(this.#path, `must be an integer from 0 to ${MAX_ID}`);
  }

  list<T>(read: (item: Field) => T): T[] | null {
    if (!this.isSet) return null;
    if (!Array.isArray(this.#value)) throw invalid(this.#path, 'must be a list');
    return this.#value.map((item, index) => read(new Field(item, `${this.#path}[${index}]`)));
  }

  texts(): string[] | null {
    return this.list((item) => item.text());
  }
}

function invalid(field: string, problem: string): ShoalError {
  return new ShoalError('invalid-argument', `invalid plugin config: ${field} ${problem}`);
}
