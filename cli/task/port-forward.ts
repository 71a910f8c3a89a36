import { UsageError } from '../command-line/arguments.ts';

/** A port mapping. Local port 0 selects a free port. */
export type Forward = Readonly<{ local: number; remote: number }>;

const MAX_PORT = 65_535;

/** Parses a port mapping: `8080:80`, `:80` for any free local port, or `80` for the same port on both sides. */
export function parseForward(text: string): Forward {
  const [, local, remote] = /^(?:(\d{0,5}):)?(\d{1,5})$/.exec(text) ?? [];
  const forward = { local: Number(local ?? remote), remote: Number(remote) };
  const isRight = forward.remote >= 1 && forward.remote <= MAX_PORT && forward.local <= MAX_PORT;
  if (isRight) return forward;
  throw new UsageError(
    `invalid port mapping "${text}": expected LOCAL:REMOTE, for example 8080:80, or :80 for a free local port`,
  );
}
