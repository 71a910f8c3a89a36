import { messageOf } from '../../../shared/errors.ts';
import { apiRequest, parseApiResponse } from '../../../shared/maintenance/api-request.ts';
import type { Address } from '../../../shared/net/address.ts';
import { printable } from '../../../shared/text/text.ts';
import { errorOf } from '../../engine/io/engine.ts';
import { resolveTarget } from '../../engine/io/resolve-target.ts';
import { type SshTarget, sshAddress, sshArguments } from '../../engine/io/ssh.ts';
import { printNote } from '../../output/io/output.ts';
import { advertiseAddress, type Dialed } from '../address.ts';
import { type Facts, factsScript, parseFacts } from '../facts.ts';
import { MEMBERSHIP_LOCK, SOCKET, uploadScript, WORK_DIRECTORY } from '../scripts.ts';
import { sha256 } from './package-files.ts';
import { Shell } from './shell.ts';

const PROGRESS_INTERVAL_MS = 5_000;
const API_TIMEOUT_SECONDS = 600;
const MEMBERSHIP_PATHS = ['/swarm/init', '/swarm/join'];

/** A server with an open SSH connection. */
export type Server = Readonly<{
  target: SshTarget;
  shell: Shell;
  facts: Facts;
  dialed: Dialed;
  advertise: string | undefined;
}>;

export function nameOf(target: SshTarget): string {
  return sshAddress(target).replace(/^ssh:\/\/(.*@)?/, '');
}

/** Prints a step of a server's setup. */
export function report({ target }: Pick<Server, 'target'>, text: string): void {
  printNote(`[${nameOf(target)}] ${printable(text)}\n`);
}

export function connect(target: SshTarget): Promise<Shell> {
  return Shell.open('ssh', sshArguments(target, 'sh'));
}

/** Gathers the facts about a server. `requested` is the value of `--advertise-addr`. */
export async function inspect(
  target: SshTarget,
  shell: Shell,
  managers: readonly Address[],
  requested: string | undefined,
): Promise<Server> {
  const startMs = Date.now();
  const output = await shell.run(factsScript(managers));
  const facts = parseFacts(output, startMs, Date.now());
  const { ip, port } = await resolveTarget(target);
  const dialed = { address: ip, port };
  const advertise =
    facts.membership?.NodeAddr || (requested ?? advertiseAddress(facts, dialed, managers[0]?.host));
  return { target, shell, facts, dialed, advertise };
}

/** Calls the server's Engine API as root. The body is sent on standard input, so it can contain a token. */
export async function callApi<T>({ shell }: Server, path: string, body?: unknown): Promise<T> {
  const request = apiRequest({
    socket: SOCKET,
    path: `/v1.44${path}`,
    timeoutSeconds: API_TIMEOUT_SECONDS,
    method: body === undefined ? 'GET' : 'POST',
  });
  const lock = MEMBERSHIP_PATHS.includes(path) ? `umask 077; flock ${MEMBERSHIP_LOCK} ` : '';
  const output = await shell.run(
    `${lock}${request}`,
    body === undefined ? {} : { input: Buffer.from(JSON.stringify(body)) },
  );
  return JSON.parse(responseBody(path, output).trim() || '{}');
}

function responseBody(path: string, output: string): string {
  const response = parseApiResponse(output);
  if (response === undefined) throw new Error('the response of shoald is incomplete');
  if (response.status < 400) return response.body;
  // The server's manager can still be starting.
  throw errorOf(path, response.status, response.body, true);
}

/** Runs one step of a server's setup, and prints its latest `progress` every few seconds. An error names the step. */
export async function step<T>(
  server: Server,
  title: string,
  work: (progress: (text: string) => void) => Promise<T>,
): Promise<T> {
  report(server, title);
  let latest = '';
  const timer = setInterval(() => {
    if (latest !== '') report(server, `  ${latest}`);
    latest = '';
  }, PROGRESS_INTERVAL_MS);
  try {
    return await work((text) => {
      latest = text;
    });
  } catch (cause) {
    throw new Error(`${title} failed: ${messageOf(cause)}`, { cause });
  } finally {
    clearInterval(timer);
  }
}

/** Uploads a file unless an earlier attempt has, and returns its path on the server. */
export async function upload(
  server: Server,
  title: string,
  input: Uint8Array,
  extension: string,
): Promise<string> {
  const digest = sha256(input);
  const path = `${WORK_DIRECTORY}/${digest}${extension}`;
  const stored = await server.shell.run(`[ ! -e ${path} ] || sha256sum <${path}`);
  if (stored.startsWith(digest)) return path;
  await step(server, `uploading ${title}`, (progress) => {
    const onSent = (bytes: number) => progress(`${Math.floor((100 * bytes) / input.length)} %`);
    return server.shell.run(uploadScript(path, digest), { input, onSent });
  });
  return path;
}
