import { spawn } from 'node:child_process';
import { homedir } from 'node:os';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { type CredentialHelper, credentialsFrom, helperCall, helperFor } from '../credentials.ts';
import type { RegistryAuth } from '../types.ts';

/** A cloud's token server may be slow when a host has just started. */
const HELPER_MS = 30_000;
const MAX_OUTPUT_BYTES = 1 << 20;

/** Asks the helper that the host has for a registry; undefined: it has none. Throws `unavailable` when it fails. */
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
    // Under an init system there may be no HOME, where clouds' tools look for their settings.
    const env = { HOME: homedir(), ...process.env };
    const child = spawn(program, args, { env });
    // Node keeps the timer of the option `timeout` when the program is missing.
    const late = setTimeout(() => child.kill('SIGKILL'), HELPER_MS);
    const output: Buffer[] = [];
    const complaints: Buffer[] = [];
    const keep = (chunks: Buffer[]) => {
      let length = 0;
      return (chunk: Buffer) => {
        length += chunk.length;
        if (length <= MAX_OUTPUT_BYTES) chunks.push(chunk);
      };
    };
    child.stdout.on('data', keep(output));
    child.stderr.on('data', keep(complaints));
    child.on('error', reject);
    // One that needs no input may close it, or be gone.
    child.stdin.on('error', () => undefined);
    child.stdin.end(input);
    child.on('close', (code, signal) => {
      clearTimeout(late);
      const text = Buffer.concat(output).toString();
      if (code === 0) resolve(text);
      else if (signal !== null) reject(new Error(`no answer within ${HELPER_MS / 1000} s`));
      // Helpers print their errors to either of the two; an answer with a secret ends with 0.
      else reject(new Error(`${Buffer.concat(complaints)}${text}`.trim() || `exit code ${code}`));
    });
  });
}
