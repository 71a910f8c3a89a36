import type { Command } from '../../command-line/command.ts';
import { Connector, type Destination } from '../../engine/io/connector.ts';
import { Engine } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import { retryRequest } from './repeat.ts';

/** Returns the client for a command, which fails over and repeats requests as the command declares. */
export function engineFor(
  { waits, failover = waits ? 'any-time' : 'at-start' }: Pick<Command, 'waits' | 'failover'>,
  destination: () => Destination,
  staleReads = false,
): Engine {
  const isOnHost = waits === 'on-host';
  const connector = new Connector(destination, isOnHost ? 'never' : failover, warn);
  const engine = new Engine(connector, staleReads);
  if (waits) engine.useRetries(retryRequest, isOnHost);
  return engine;
}
