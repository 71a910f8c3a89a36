import { ShoalError } from '../errors.ts';
import { asString, isObject, parseJson } from '../json/fields.ts';

export const PLUGIN_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/;

/** Reports whether a name has the form of a managed plugin's name, such as `loki` or `vieux/sshfs:latest`. */
export function isManagedPluginName(name: string): boolean {
  return /^[a-z0-9][\w./:-]{0,399}$/.test(name);
}

/** The address of a plugin, in one of the forms that Docker's protocol allows. */
export type PluginAddress =
  | Readonly<{ kind: 'unix'; path: string }>
  | Readonly<{ kind: 'tcp'; host: string; port: number; tls: PluginTls | undefined }>;

export type PluginTls = Readonly<{
  insecureSkipVerify: boolean;
  caFile: string;
  certFile: string;
  keyFile: string;
}>;

/**
 * Parses a plugin's `NAME.spec` file, which holds one address, or its `NAME.json` file. Throws ShoalError
 * `failed-precondition` that names the file.
 */
export function readPluginFile(path: string, text: string): PluginAddress {
  if (!path.endsWith('.json')) return addressOf(path, text.trim(), undefined);
  const fields = parseJson(text);
  if (!isObject(fields)) throw unreadable(path, 'the content is not a JSON object');
  const { TLSConfig: tls } = fields;
  return addressOf(path, asString(fields.Addr), isObject(tls) ? tlsOf(tls) : undefined);
}

function addressOf(path: string, address: string, tls: PluginTls | undefined): PluginAddress {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url?.protocol === 'unix:' && url.host === '' && url.pathname.length > 1) {
    return { kind: 'unix', path: decodeURIComponent(url.pathname) };
  }
  const isTcp = ['tcp:', 'http:', 'https:'].includes(url?.protocol ?? '');
  if (url === undefined || !isTcp || url.hostname === '') {
    throw unreadable(
      path,
      `"${address}" is not a valid address: use unix:///PATH or tcp://HOST:PORT`,
    );
  }
  const isSecure = url.protocol === 'https:' || tls !== undefined;
  const port = Number(url.port) || (isSecure ? 443 : 80);
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  return { kind: 'tcp', host, port, tls: isSecure ? (tls ?? tlsOf({})) : undefined };
}

function tlsOf(fields: Record<string, unknown>): PluginTls {
  return {
    insecureSkipVerify: fields.InsecureSkipVerify === true,
    caFile: asString(fields.CAFile),
    certFile: asString(fields.CertFile),
    keyFile: asString(fields.KeyFile),
  };
}

function unreadable(path: string, why: string): ShoalError {
  return new ShoalError('failed-precondition', `cannot read plugin file ${path}: ${why}`);
}
