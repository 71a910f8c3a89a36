import { Resolver } from 'node:dns/promises';

/** A deployment waits for the lookup. */
const TIMEOUT_MS = 2_000;
const NO_ADDRESS = ['ENOTFOUND', 'ENODATA'];

/**
 * Returns the IP addresses of a name in DNS, or undefined if no server responds in time. Ignores /etc/hosts, which
 * clients do not see. `servers` replaces the host's DNS servers.
 */
export async function resolveName(
  name: string,
  { servers, timeoutMs = TIMEOUT_MS }: Readonly<{ servers?: string[]; timeoutMs?: number }> = {},
): Promise<string[] | undefined> {
  const resolver = new Resolver({ timeout: timeoutMs / 2, tries: 2 });
  if (servers !== undefined) resolver.setServers(servers);
  const timer = setTimeout(() => resolver.cancel(), timeoutMs);
  const answers = await Promise.all(
    [resolver.resolve4(name), resolver.resolve6(name)].map((query) =>
      query.catch(({ code = '' }: NodeJS.ErrnoException) =>
        NO_ADDRESS.includes(code) ? [] : undefined,
      ),
    ),
  );
  clearTimeout(timer);
  const addresses = answers.flatMap((answer) => answer ?? []);
  return addresses.length === 0 && answers.includes(undefined) ? undefined : addresses;
}
