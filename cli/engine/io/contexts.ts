// Reads and writes the docker CLI's contexts. A context has one host, so Shoal keeps its list of managers in the context's
// metadata, which the docker CLI preserves and otherwise ignores.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { isTree, type Tree } from '../../../shared/compose/reader.ts';
import { replaceFile } from '../../../shared/io/replace-file.ts';

/** The name that selects no stored context. */
export const DEFAULT_CONTEXT = 'default';
const MANAGERS_KEY = 'ShoalManagers';
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$/;

export type Context = Readonly<{
  name: string;
  /** The addresses in the order in which they are tried. The docker CLI uses only the first. */
  managers: readonly string[];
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

/** Returns the name that `docker context use` or `shoal context use` stored. */
export function currentContext(directory = dockerDirectory()): string {
  const name = readObject(join(directory, 'config.json'))?.currentContext;
  return typeof name === 'string' && name !== '' ? name : DEFAULT_CONTEXT;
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
 * Creates a context, or appends the managers that an existing context lacks, and makes it the current context. The
 * caller must ensure that an existing context belongs to the same cluster.
 */
export async function saveContext(
  name: string,
  managers: readonly string[],
  directory = dockerDirectory(),
): Promise<void> {
  await writeContext(
    name,
    [...(readContext(name, directory)?.managers ?? []), ...managers],
    directory,
  );
  await useContext(name, directory);
}

/** Creates a context or replaces its managers. Its other settings and the current context stay unchanged. */
export async function writeContext(
  name: string,
  managers: readonly string[],
  directory = dockerDirectory(),
): Promise<void> {
  validateContextName(name);
  const [Host] = managers;
  if (Host === undefined) throw new Error(`context "${name}" needs at least one address`);
  const path = metaPath(directory, idOf(name));
  const stored = readObject(path) ?? {};
  const endpoints = treeAt(stored, 'Endpoints');
  const docker = { SkipTLSVerify: false, ...treeAt(endpoints, 'docker'), Host };
  const Metadata = { ...treeAt(stored, 'Metadata'), [MANAGERS_KEY]: [...new Set(managers)] };
  const meta = { ...stored, Name: name, Metadata, Endpoints: { ...endpoints, docker } };
  await writeFile(path, JSON.stringify(meta));
}

/** Makes a context the current one, for both `shoal` and `docker`. */
export async function useContext(name: string, directory = dockerDirectory()): Promise<void> {
  if (name !== DEFAULT_CONTEXT) requireContext(name, directory);
  const path = join(directory, 'config.json');
  const config = {
    ...readObject(path),
    currentContext: name === DEFAULT_CONTEXT ? undefined : name,
  };
  await writeFile(path, `${JSON.stringify(config, undefined, '\t')}\n`);
}

/** Removes a context and its TLS files. If it is the current context, the default context becomes current. */
export async function removeContext(name: string, directory = dockerDirectory()): Promise<void> {
  requireContext(name, directory);
  if (currentContext(directory) === name) await useContext(DEFAULT_CONTEXT, directory);
  for (const kind of ['meta', 'tls'])
    rmSync(join(directory, 'contexts', kind, idOf(name)), { recursive: true, force: true });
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
    isShoal,
    skipTlsVerify: SkipTLSVerify === true,
    tlsDirectory: join(directory, 'contexts', 'tls', id, 'docker'),
  };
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
async function writeFile(path: string, text: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  await replaceFile(existsSync(path) ? realpathSync(path) : path, text);
}
