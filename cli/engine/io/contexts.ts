// Reads and writes the docker CLI's contexts. A context has one host, so Shoal keeps its managers and its cluster's identity in the
// metadata, which the docker CLI preserves and otherwise ignores. Each client has its own current context, so
// that selecting a cluster for `shoal` does not redirect `docker compose down` to it.

import { createHash } from 'node:crypto';
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { Limiter } from '../../../shared/async/limiter.ts';
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { replaceFile } from '../../../shared/io/replace-file.ts';
import { arrayOf, isString, objectWith } from '../../../shared/json/shape.ts';
import { isTree, type Tree } from '../../../shared/project/compose/reader.ts';
import type { ClusterTie, ContextState } from '../cluster-tie.ts';

/** The name that selects no stored context. */
export const DEFAULT_CONTEXT = 'default';
const DOCKER_CONFIG = 'config.json';
const SHOAL_CONFIG = 'shoal-context.json';
const MANAGERS_KEY = 'ShoalManagers';
const CLUSTER_KEY = 'ShoalCluster';
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$/;

/** `addresses` are those of the context at the time of writing. */
type StoredTie = ClusterTie & Readonly<{ addresses: readonly string[] }>;

const isStoredTie = objectWith({
  cluster: (value) => typeof value === 'string' && /^[\w-]+$/.test(value),
  managerIds: arrayOf(isString),
  servers: arrayOf(objectWith({ address: isString, nodeId: isString, advertised: isString })),
  addresses: arrayOf(isString),
});
const changes = new Limiter(1);

/** Another process has changed a context since it was read. */
class ConcurrentChangeError extends Error {}

export type Context = ContextState &
  Readonly<{
    name: string;
    /** Whether Shoal wrote the context. */
    isShoal: boolean;
    skipTlsVerify: boolean;
    /** The directory of `ca.pem`, `cert.pem` and `key.pem`. Each of them is optional. */
    tlsDirectory: string;
  }>;

/** Returns the directory of the docker CLI's configuration. */
export function dockerDirectory(): string {
  return process.env.DOCKER_CONFIG || join(homedir(), '.docker');
}

/** Returns the name that `docker context use` stored. */
export function dockerContext(directory = dockerDirectory()): string {
  return readCurrent(join(directory, DOCKER_CONFIG)) ?? DEFAULT_CONTEXT;
}

/** Returns the name that `useContext` stored, or undefined if Shoal has no current context of its own. */
export function shoalContext(directory = dockerDirectory()): string | undefined {
  return readCurrent(join(directory, SHOAL_CONFIG));
}

/** Returns a stored context, or undefined if it does not exist. */
export function readContext(name: string, directory = dockerDirectory()): Context | undefined {
  return contextAt(directory, idOf(name));
}

/** Like `readContext`, but throws if the context does not exist. */
export function requireContext(name: string, directory = dockerDirectory()): Context {
  const context = readContext(name, directory);
  if (context !== undefined) return context;
  throw new Error(`context "${name}" does not exist: "shoal context ls" lists the contexts`);
}

/** Returns the stored contexts, sorted by name. */
export function listContexts(directory = dockerDirectory()): Context[] {
  const root = join(directory, 'contexts', 'meta');
  return (existsSync(root) ? readdirSync(root) : [])
    .flatMap((id) => contextAt(directory, id) ?? [])
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Throws if the docker CLI would reject the name for a new context. */
export function validateContextName(name: string): void {
  if (name === DEFAULT_CONTEXT) throw new Error(`the context name "${name}" is reserved`);
  if (NAME.test(name)) return;
  throw new Error(
    `invalid context name "${name}": use at least two characters from letters, digits and "_.+-", and start with a letter or digit`,
  );
}

/**
 * Creates a context or replaces its managers. It stays tied to its cluster if it keeps one of its addresses. Its other
 * settings and the current context stay unchanged.
 */
export async function writeContext(
  name: string,
  managers: readonly string[],
  directory = dockerDirectory(),
): Promise<void> {
  validateContextName(name);
  const path = metaPath(directory, idOf(name));
  const stored = readObject(path) ?? {};
  await writeSettings(
    path,
    metaText(stored, name, { managers, tie: tieIn(stored, managers) }, true),
  );
}

/**
 * Changes a context without overwriting the change of another process. Returns false if the context no longer exists, or
 * if `change` returns undefined.
 */
export function changeContext(
  name: string,
  change: (context: Context) => ContextState | undefined,
  directory = dockerDirectory(),
): Promise<boolean> {
  const path = metaPath(directory, idOf(name));
  const read = () => JSON.stringify(readObject(path) ?? {});
  const attempt = async () => {
    const before = read();
    const context = readContext(name, directory);
    const next = context && change(context);
    if (context === undefined || next === undefined) return false;
    const listsManagers = context.isShoal || next.managers.length > 1;
    const text = metaText(JSON.parse(before), name, next, listsManagers);
    if (text === before) return true;
    if (!isContextWritable(name, directory)) throw new Error(`${path} is read-only`);
    const { mode } = statSync(path);
    await replaceFile(realpathSync(path), async (file) => {
      await file.writeFile(text);
      await file.chmod(mode);
      // Compare after the slow step, immediately before the rename.
      await file.sync();
      if (read() !== before) throw new ConcurrentChangeError(`${path} keeps changing`);
    });
    return true;
  };
  const isConflict = (error: unknown) => error instanceof ConcurrentChangeError;
  return changes.run(() => retryConflicts(attempt, { isConflict }));
}

/** Reports whether a context can be replaced. A file of another user, as under sudo, would change its owner. */
export function isContextWritable(name: string, directory = dockerDirectory()): boolean {
  try {
    const path = realpathSync(metaPath(directory, idOf(name)));
    for (const each of [path, dirname(path)]) accessSync(each, constants.W_OK);
    const { uid, mode } = statSync(path);
    return (mode & 0o200) !== 0 && uid === (process.geteuid?.() ?? uid);
  } catch {
    // The file is missing, or its permissions or its file system allow no change.
    return false;
  }
}

/** Sets the current context of `shoal`. The current context of `docker` stays unchanged. */
export async function useContext(name: string, directory = dockerDirectory()): Promise<void> {
  if (name !== DEFAULT_CONTEXT) requireContext(name, directory);
  await writeCurrent(join(directory, SHOAL_CONFIG), name);
}

/** Removes a context and its TLS files, and unsets the current context of each client that uses it. */
export async function removeContext(name: string, directory = dockerDirectory()): Promise<void> {
  requireContext(name, directory);
  for (const path of [DOCKER_CONFIG, SHOAL_CONFIG].map((file) => join(directory, file)))
    if (readCurrent(path) === name) await writeCurrent(path, undefined);
  for (const kind of ['meta', 'tls'])
    rmSync(join(directory, 'contexts', kind, idOf(name)), { recursive: true, force: true });
}

function readCurrent(path: string): string | undefined {
  const name = readObject(path)?.currentContext;
  return typeof name === 'string' && name !== '' ? name : undefined;
}

function writeCurrent(path: string, currentContext: string | undefined): Promise<void> {
  const config = { ...readObject(path), currentContext };
  return writeSettings(path, `${JSON.stringify(config, undefined, '\t')}\n`);
}

function contextAt(directory: string, id: string): Context | undefined {
  const path = metaPath(directory, id);
  const meta = readObject(path);
  if (meta === undefined) return undefined;
  const { Host, SkipTLSVerify } = treeAt(treeAt(meta, 'Endpoints'), 'docker');
  if (typeof meta.Name !== 'string' || typeof Host !== 'string')
    throw new Error(`${path} is not a valid context: it has no name or no Docker host`);
  const listed = treeAt(meta, 'Metadata')[MANAGERS_KEY];
  // After `docker context update` has set an unlisted host, the list can belong to another cluster.
  const isShoal = Array.isArray(listed) && listed.includes(Host);
  return {
    name: meta.Name,
    managers: [...new Set([Host, ...(isShoal ? listed.map(String) : [])])],
    tie: tieIn(meta, [Host]),
    isShoal,
    skipTlsVerify: SkipTLSVerify === true,
    tlsDirectory: join(directory, 'contexts', 'tls', id, 'docker'),
  };
}

/** Returns the stored cluster, unless all addresses have been replaced since, for example by `docker context update`. */
function tieIn(meta: Tree, addresses: readonly string[]): ClusterTie | undefined {
  const stored: unknown = treeAt(meta, 'Metadata')[CLUSTER_KEY];
  if (!isStoredTie(stored)) return undefined;
  const { addresses: before, cluster, managerIds, servers } = stored as StoredTie;
  return addresses.some((one) => before.includes(one))
    ? { cluster, managerIds, servers }
    : undefined;
}

/** Returns the content of `meta.json`. A context of Docker becomes one of Shoal only with `listsManagers`. */
function metaText(stored: Tree, Name: string, state: ContextState, listsManagers: boolean): string {
  const addresses = [...new Set(state.managers)];
  const [Host] = addresses;
  if (Host === undefined) throw new Error(`context "${Name}" needs at least one address`);
  const endpoints = treeAt(stored, 'Endpoints');
  const docker = { SkipTLSVerify: false, ...treeAt(endpoints, 'docker'), Host };
  const Metadata = {
    ...treeAt(stored, 'Metadata'),
    ...(listsManagers && { [MANAGERS_KEY]: addresses }),
    [CLUSTER_KEY]: state.tie && { ...state.tie, addresses },
  };
  return JSON.stringify({ ...stored, Name, Metadata, Endpoints: { ...endpoints, docker } });
}

function idOf(name: string): string {
  return createHash('sha256').update(name).digest('hex');
}

function metaPath(directory: string, id: string): string {
  return join(directory, 'contexts', 'meta', id, 'meta.json');
}

function treeAt(tree: Tree, key: string): Tree {
  const value = tree[key];
  return isTree(value) ? value : {};
}

/** Returns the object in a JSON file, or undefined if the file does not exist. Like Docker, it accepts an empty file. */
function readObject(path: string): Tree | undefined {
  if (!existsSync(path)) return undefined;
  const text = readFileSync(path, 'utf8').trim();
  let parsed: unknown;
  try {
    parsed = JSON.parse(text || '{}');
  } catch {
    // The parser's error could quote a registry password.
    throw new Error(`${path} is not valid JSON`);
  }
  if (!isTree(parsed)) throw new Error(`${path} does not contain a JSON object`);
  return parsed;
}

/** Replaces a file atomically. A symbolic link, such as one into a repository of dotfiles, is preserved. */
/** Replaces a file of the client's settings. If the file is a symbolic link, its target changes. */
export async function writeSettings(path: string, text: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  await replaceFile(existsSync(path) ? realpathSync(path) : path, text);
}
