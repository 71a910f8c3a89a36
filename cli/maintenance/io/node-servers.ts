import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { SSH_ADDRESS_LABEL } from '../../../shared/labels/names.ts';
import { addressesOfNode, type ClusterTie, isSsh } from '../../engine/cluster-tie.ts';
import { parseSshTarget, type SshTarget, sshAddress } from '../../engine/io/ssh.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { callApi, connect, inspect, report, type Server } from '../../provision/io/server.ts';
import type { Shell } from '../../provision/io/shell.ts';

/** The SSH connections to the nodes of a cluster. Open them one at a time, because their prompts share the terminal. */
export class NodeServers {
  readonly #byNodeId = new Map<string, Server>();
  readonly #shells: Shell[] = [];
  readonly #given: SshTarget[];
  readonly #user: string | undefined;
  readonly #tie: ClusterTie | undefined;

  /**
   * A node that is not among the `given` servers is reached at the address that the context or its label has, or at its
   * advertised address, as the first user of the `given` servers.
   */
  constructor(given: readonly SshTarget[], tie: ClusterTie | undefined) {
    this.#tie = tie;
    this.#given = [...given];
    this.#user = given.find(({ user }) => user !== undefined)?.user;
  }

  /** Logs in to a server, and records which node it is. */
  async #open(target: SshTarget): Promise<Server> {
    const known = [...this.#byNodeId.values()].find(
      (it) => sshAddress(it.target) === sshAddress(target),
    );
    if (known !== undefined) return known;
    report({ target }, 'checking the server');
    try {
      const shell = await connect(target);
      this.#shells.push(shell);
      if ((await shell.run('id -u')) !== '0')
        throw new Error('the user needs root or sudo without a password');
      const server = await inspect(target, shell, [], undefined);
      const { Swarm } = await callApi<{ Swarm: { NodeID: string } }>(server, '/info');
      this.#byNodeId.set(Swarm.NodeID, server);
      return server;
    } catch (cause) {
      throw new Error(`cannot use ${sshAddress(target)}: ${messageOf(cause)}`, { cause });
    }
  }

  async of(node: NodeJson): Promise<Server> {
    const { ID, Status } = node;
    while (!this.#byNodeId.has(ID)) {
      const target = this.#given.shift();
      if (target === undefined) break;
      await this.#open(target);
    }
    const stored = [...addressesOfNode(this.#tie, ID), node.Spec.Labels?.[SSH_ADDRESS_LABEL] ?? ''];
    const advertised = sshAddress({
      host: Status.Addr ?? '',
      ...(this.#user && { user: this.#user }),
    });
    const failures: string[] = [];
    for (const address of new Set([...stored.filter(isSsh), advertised])) {
      if (this.#byNodeId.has(ID)) break;
      try {
        await this.#open(parseSshTarget(address.replace(/(?<!\/)\/[^/].*/, '')));
        failures.push(`${address} is another host`);
      } catch (error) {
        failures.push(messageOf(error));
      }
    }
    const server = this.#byNodeId.get(ID);
    if (server !== undefined) return server;
    throw new Error([...failures, `name the server of ${hostnameOf(node)} with --ssh`].join('\n'));
  }

  close(): void {
    for (const shell of this.#shells) shell.close();
  }
}
