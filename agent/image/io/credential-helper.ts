import { spawn } from 'node:child_process';
import { homedir } from 'node:os';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { type CredentialHelper, credentialsFrom, helperCall, helperFor } from '../credentials.ts';
import type { RegistryAuth } from '../types.ts';

/** Timeout for a credential helper. A cloud's token server can be slow just after a host boots. */
const HELPER_TIMEOUT_MS = 30_000;
const MAX_OUTPUT_BYTES = 1 << 20;

/**
 * Runs the host's credential helper for a registry, or returns undefined if none is configured. Throws `unavailable` if
 * the helper fails.
 */
export async function hostCredentials(
  host: string,
  helpers: Readonly<Record<string, CredentialHelper>>,
): Promise<RegistryAuth | undefined> {
  const helper = helperFor(host, helpers);
  if (helper === undefined) return undefined;
  const { argv, input } = helperCall(helper, host);
  try {
    return credentialsFrom(helper, await run(argv, input));
  } catch (error) {
    throw new ShoalError(
      'unavailable',
      `the credential helper ${argv[0]} for ${host} failed: ${messageOf(error)}`,
      { cause: error },
    );
  }
}

function run([program = '', ...args]: readonly string[], input: string): Promise<string> {
  return new Promise((resolve, reject) => {
    // An init system may not set HOME, which cloud tools need to find their settings.
    const env = { HOME: homedir(), ...process.env };
    const child = spawn(program, args, { env });
    // Do not use spawn's `timeout` option, because Node leaks its timer if the binary is missing.
    const late = setTimeout(() => child.kill('SIGKILL'), HELPER_TIMEOUT_MS);
    const output: Buffer[] = [];
    const stderrChunks: Buffer[] = [];
    const keep = (chunks: Buffer[]) => {
      let length = 0;
      return (chunk: Buffer) => {
        length += chunk.length;
        if (length <= MAX_OUTPUT_BYTES) chunks.push(chunk);
      };
    };
    child.stdout.on('data', keep(output));
    child.stderr.on('data', keep(stderrChunks));
    child.on('error', reject);
    // A credential helper that needs no input may close stdin or exit early.
    child.stdin.on('error', () => undefined);
    child.stdin.end(input);
    child.on('close', (code, signal) => {
      clearTimeout(late);
      const text = Buffer.concat(output).toString();
      if (code === 0) resolve(text);
      else if (signal !== null) reject(new Error(`timed out after ${HELPER_TIMEOUT_MS / 1000} s`));
      // Credential helpers print errors to stdout or stderr. Quoting stdout is safe, because they only print a secret
      // when they exit with 0.
      else reject(new Error(`${Buffer.concat(stderrChunks)}${text}`.trim() || `exit code ${code}`));
    });
  });
}
