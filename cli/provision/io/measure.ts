import { randomBytes } from 'node:crypto';
import { parseIp } from '../../../shared/model/network/cidr.ts';
import type { Machine, Outcome, Probe } from '../paths.ts';
import {
  collectScript,
  LISTENER_NAME,
  listenScript,
  sendScript,
  shortProbeName,
} from '../probe-scripts.ts';
import type { Shell } from './shell.ts';

/**
 * Sends the probes, and returns what happened to each. A probe to a listener of this test counts only if the intended
 * machine received it, because another host can have the same private address.
 */
export async function measure(
  probes: readonly Probe[],
  shellOf: (machine: Machine) => Pick<Shell, 'run'> | undefined,
): Promise<Outcome[]> {
  const nonce = randomBytes(8).toString('hex');
  const numbered = probes.map((probe, id) => ({ ...probe, id }));
  const possible = numbered.filter(
    ({ from, address }) => shellOf(from) !== undefined && parseIp(address)?.family === 4,
  );
  /** Returns the lines that each machine printed. A machine whose script fails is omitted, so its paths are untested. */
  const runOn = async <T>(work: Iterable<[Machine, T]>, script: (value: T) => string) => {
    const runs = [...work].map(async ([machine, value]) => {
      const output = await shellOf(machine)?.run(script(value));
      return output === undefined ? [] : [[machine, output.split('\n')] as const];
    });
    const results = await Promise.allSettled(runs);
    return new Map(results.flatMap((one) => (one.status === 'fulfilled' ? one.value : [])));
  };

  const listeners = [...Map.groupBy(possible, ({ to }) => to)].map(
    ([machine, inbound]): [Machine, { name: string; ports: number[] }] => {
      const ports = freeTcpPorts(machine, inbound);
      // A fixed name lets a repeated command replace the listener of an interrupted one, which still has the ports.
      return [machine, { name: ports.length > 0 ? '' : nonce, ports }];
    },
  );
  const listening = await runOn(listeners, ({ name, ports }) => listenScript(name, ports));
  const sent = await runOn(
    Map.groupBy(possible, ({ from }) => from),
    (own) => sendScript(nonce, own),
  );
  const received = await runOn(
    listeners.filter(([machine]) => listening.has(machine)),
    ({ name }) => collectScript(name),
  );

  return numbered.map((probe): Outcome => {
    const { id, ...result } = probe;
    const { from, to, port } = probe;
    const connected = possible.includes(probe) ? sent.get(from) : undefined;
    if (connected === undefined) return { ...result, state: 'untested' };
    const listener = port.protocol === 'udp' ? 'udp' : `tcp ${port.port}`;
    const lines = listening.get(to)?.includes(listener) ? received.get(to) : undefined;
    if (lines !== undefined) {
      const sourceOf = (name: string) =>
        lines.find((line) => line.startsWith(`${name} `))?.split(' ')[1];
      const source =
        sourceOf(`${nonce}:${id}`) ??
        (port.protocol === 'udp' ? sourceOf(shortProbeName(probe)) : undefined);
      return { ...result, state: source === undefined ? 'blocked' : 'open', source };
    }
    if (port.protocol === 'udp') return { ...result, state: 'untested' };
    if (connected.includes(String(id))) return { ...result, state: 'open' };
    return { ...result, state: isListening(to, port.port) ? 'blocked' : 'untested' };
  });
}

/** The ports of other nodes are never taken, because their daemons can be restarting. */
function freeTcpPorts(machine: Machine, inbound: readonly Probe[]): number[] {
  if (!machine.isNamed) return [];
  const ports = inbound.flatMap(({ port }) => (port.protocol === 'tcp' ? port.port : []));
  return [...new Set(ports)].filter((port) => !isListening(machine, port));
}

/** A node without facts is assumed to listen on the cluster's ports. */
function isListening({ facts }: Machine, number: number): boolean {
  return (
    facts?.listeners.some(
      ({ port, protocol, program }) =>
        port === number && protocol === 'tcp' && program !== LISTENER_NAME,
    ) ?? true
  );
}
