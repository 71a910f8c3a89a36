// Decides which daemon a command uses, with the same precedence as the docker CLI.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DEFAULT_SOCKET, isShoalHost } from './connection.ts';
import type { Destination } from './connector.ts';
import { ContextGuard } from './context-guard.ts';
import {
  type Context,
  DEFAULT_CONTEXT,
  dockerContext,
  dockerDirectory,
  readContext,
  requireContext,
  shoalContext,
} from './contexts.ts';
import type { TlsSettings } from './direct-connection.ts';

export type ConnectionFlags = Readonly<{
  host?: string;
  context?: string;
  tls?: boolean;
  tlsverify?: boolean;
  tlscacert?: string;
  tlscert?: string;
  tlskey?: string;
}>;

export type Client = Readonly<{
  env: Readonly<Record<string, string | undefined>>;
  /** The directory of the docker CLI's configuration. */
  directory: string;
  /** Whether shoald runs on this machine. */
  isHost: boolean;
}>;

/** Returns the addresses and the TLS settings that the flags, the environment and the current context select. */
export function destinationOf(flags: ConnectionFlags, client = thisClient()): Destination {
  const name = selectedContext(flags, client);
  if (name === DEFAULT_CONTEXT) {
    const host = flags.host ?? (client.env.DOCKER_HOST || `unix://${DEFAULT_SOCKET}`);
    return { addresses: [host], tls: () => flagTls(flags, client) };
  }
  const context = requireContext(name, client.directory);
  const guard = new ContextGuard(context, client.directory);
  return { addresses: context.managers, context: name, guard, tls: () => contextTls(context) };
}

/** Returns the name of the context that a command uses. That context might not exist. */
export function selectedContext(flags: ConnectionFlags, client = thisClient()): string {
  const { env, directory } = client;
  if (flags.host !== undefined && flags.context !== undefined)
    throw new Error('conflicting options: either specify --host or --context, not both');
  if (flags.context !== undefined) return flags.context;
  if (flags.host !== undefined || env.DOCKER_HOST) return DEFAULT_CONTEXT;
  return env.DOCKER_CONTEXT || (shoalContext(directory) ?? inheritedContext(client));
}

function thisClient(): Client {
  return { env: process.env, directory: dockerDirectory(), isHost: isShoalHost() };
}

/**
 * Returns the current context of `docker`. On a host, only a context that Shoal wrote replaces the local daemon, so that
 * scripts are not affected by a context that is meant for Docker, such as `rootless`.
 */
function inheritedContext({ directory, isHost }: Client): string {
  if (!isHost) return dockerContext(directory);
  try {
    const context = readContext(dockerContext(directory), directory);
    return context?.isShoal ? context.name : DEFAULT_CONTEXT;
  } catch {
    // Like the docker CLI, use the local daemon if the configuration is unreadable.
    return DEFAULT_CONTEXT;
  }
}

function flagTls(flags: ConnectionFlags, { env, directory }: Client): TlsSettings | undefined {
  const verifies = Boolean(flags.tlsverify || env.DOCKER_TLS_VERIFY);
  if (!verifies && !flags.tls && !env.DOCKER_TLS) {
    if ((flags.tlscacert ?? flags.tlscert ?? flags.tlskey) === undefined) return undefined;
    throw new Error('--tlscacert, --tlscert and --tlskey require --tlsverify');
  }
  const files = env.DOCKER_CERT_PATH || directory;
  const read = (given: string | undefined, name: string) =>
    given === undefined ? optionalFile(files, name) : readFileSync(given);
  return {
    ca: verifies ? readFileSync(flags.tlscacert ?? join(files, 'ca.pem')) : undefined,
    cert: read(flags.tlscert, 'cert.pem'),
    key: read(flags.tlskey, 'key.pem'),
    rejectUnauthorized: verifies,
  };
}

function contextTls({ tlsDirectory, skipTlsVerify }: Context): TlsSettings | undefined {
  const [ca, cert, key] = ['ca.pem', 'cert.pem', 'key.pem'].map((name) =>
    optionalFile(tlsDirectory, name),
  );
  if (ca === undefined && cert === undefined && !skipTlsVerify) return undefined;
  return { ca, cert, key, rejectUnauthorized: !skipTlsVerify };
}

function optionalFile(directory: string, name: string): Buffer | undefined {
  const path = join(directory, name);
  return existsSync(path) ? readFileSync(path) : undefined;
}
