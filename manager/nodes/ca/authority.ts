import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { Clock } from '../../../shared/clock.ts';
import { NodeRemovedError, ShoalError } from '../../../shared/errors.ts';
import type { NodeCertificate, RootCertificate } from '../../../shared/gen/shoal/v1/ca.ts';
import {
  type Cluster,
  Node,
  type NodeAvailability,
  NodeRole,
  NodeState,
  type PoolHost,
  type RootCa,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import type { Log } from '../../../shared/log.ts';
import type { ServerSignRequest, SignRequest } from '../../../shared/pki/io/x509.ts';
import { type JoinToken, parseJoinToken, sameSecret } from '../../../shared/pki/join-token.ts';
import type { CertificateHolder, CertificateRole } from '../../../shared/pki/roles.ts';
import type { Random } from '../../../shared/random.ts';
import { agentClusterInfo } from '../../model/nodes/agent-cluster-info.ts';
import { type ExternalDeps, externalSigner } from '../../model/nodes/external-signer.ts';
import { admitted, poolHostOf } from '../../model/nodes/host-pool.ts';
import {
  chainPem,
  knownRootsPem,
  signingRoot,
  trustedRootsPem,
  validityMsOf,
} from '../../model/nodes/trust.ts';
import { createAction, removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView, Writer } from '../../store/types.ts';
import { cancelJoin } from '../members/joins.ts';

/** Signs and inspects certificates. Throws ShoalError `invalid-argument` for an invalid request. */
export interface CertificateSigner {
  sign(request: Required<SignRequest>): string;
  signServer(request: ServerSignRequest): string;
  /** Returns the digest of the first certificate's public key. */
  keyDigest(certificatePem: string): string;
  /** A faster `keyDigest` for a certificate that `sign` returned. */
  issuedKeyDigest(certificatePem: string): string;
  /** Returns the node that a certificate identifies. Throws ShoalError `invalid-argument` if it is malformed. */
  holderOf(certificatePem: string): CertificateHolder | undefined;
  isIssuedByAny(certificatePem: string, rootsPem: string): boolean;
  isRecoverySigned(csrPem: string, certificatePem: string, signature: Uint8Array): boolean;
  /** Returns the digest that identifies the root certificate in a join token. */
  rootDigest(certificatePem: string): string;
  /** Returns the labels that a token grants, or undefined if it was not created with this root's secrets. */
  grantedLabels(token: JoinToken, root: RootCa): Readonly<Record<string, string>> | undefined;
}

export type CertificateAuthorityDeps = Readonly<{
  store: ReadView;
  writer: Writer;
  signer: CertificateSigner;
  clock: Clock;
  random: Random;
  log: Log;
}> &
  ExternalDeps;

/** Browsers reject certificates that are valid for years. A server gets a new certificate whenever it starts. */
const SERVER_VALIDITY_MS = 90 * 24 * 3_600_000;

/**
 * The cluster's certificate authority. It admits nodes by their join token and issues their certificates. The role in a
 * certificate always comes from the store. `issue`, `renew` and `recover` write to the store, so they work only on the
 * leader.
 */
export class CertificateAuthority {
  readonly #deps: CertificateAuthorityDeps;

  constructor(deps: CertificateAuthorityDeps) {
    this.#deps = deps;
  }

  /** Returns the public root certificate. The caller verifies it against the digest in its join token. */
  getRootCertificate(): RootCertificate {
    return { certificatePem: this.#root().root.certificatePem, atMs: this.#deps.clock.now() };
  }

  /**
   * Creates a node and its certificate for the holder of a join token. Throws ShoalError `invalid-argument` for a
   * malformed token or request, and `permission-denied` for a token that is revoked or belongs to another cluster.
   */
  async issue(
    request: Readonly<{ token: string; csrPem: string; availability: NodeAvailability }>,
    signal?: AbortSignal,
  ): Promise<NodeCertificate> {
    // Another autoscaled host can join, or the cluster's settings can change, between the read and the write.
    return await retryConflicts(() => this.#issueOnce(request, signal));
  }

  async #issueOnce(
    request: Readonly<{ token: string; csrPem: string; availability: NodeAvailability }>,
    signal: AbortSignal | undefined,
  ): Promise<NodeCertificate> {
    const { cluster, root } = this.#root();
    const { role, host, labels = {} } = this.#entryByToken(request.token, cluster, root);
    const nodeId = newId(this.#deps.random);
    // Sign before writing, so that an invalid request does not leave a node object behind.
    const { certificatePem, keyDigest } = await this.#sign(
      request.csrPem,
      nodeId,
      role,
      cluster,
      root,
    );
    const node = Node.fromPartial({
      id: nodeId,
      meta: {},
      spec: { role, labels, availability: request.availability },
      status: { state: NodeState.UNKNOWN },
      certificateRole: role,
      certificateKeyDigest: keyDigest,
    });
    const pooled = host && admitted(cluster, node, host);
    const actions =
      pooled === undefined
        ? [createAction('node', node)]
        : [
            createAction('node', pooled.node),
            updateAction('cluster', pooled.cluster),
            ...(this.#deps.store.get('node', pooled.replaces) === undefined
              ? []
              : [removeAction('node', pooled.replaces)]),
          ];
    await this.#deps.writer.write(actions, signal);
    this.#deps.log.info('node joined the cluster', { nodeId, role: roleName(role) });
    return this.#response(nodeId, role, certificatePem, cluster, root);
  }

  /** Undoes `issue` for a node whose join has failed. */
  cancelJoin(nodeId: string, signal?: AbortSignal): Promise<void> {
    return cancelJoin(this.#deps, nodeId, signal);
  }

  /**
   * Issues a certificate for a user-facing server. It is not valid as a node identity. `names` are host names and IP
   * addresses.
   */
  async issueServer(
    request: Readonly<{ csrPem: string; names: readonly string[] }>,
  ): Promise<string> {
    const { cluster, root } = this.#root();
    const nowMs = this.#deps.clock.now();
    const { certificatePem, keyPem } = signingRoot(root);
    const servers = cluster.spec?.externalCas ?? [];
    if (servers.length > 0) {
      const external = await externalSigner(this.#deps);
      const signed = await external.signServer(servers, request.csrPem, request.names, cluster.id);
      return signed + chainPem(root, nowMs);
    }
    const signed = this.#deps.signer.signServer({
      ...request,
      caCertificatePem: certificatePem,
      caKeyPem: keyPem,
      clusterId: cluster.id,
      validityMs: SERVER_VALIDITY_MS,
      nowMs,
    });
    return signed + chainPem(root, nowMs);
  }

  /**
   * Renews a node's certificate with its current role. Throws ShoalError `permission-denied` if the node was removed.
   */
  async renew(nodeId: string, csrPem: string, signal?: AbortSignal): Promise<NodeCertificate> {
    return await retryConflicts(async () => {
      const { cluster, root } = this.#root();
      const node = this.#deps.store.get('node', nodeId);
      if (node === undefined) throw new NodeRemovedError(nodeId);
      const role = roleNow(node);
      const { certificatePem, keyDigest } = await this.#sign(csrPem, nodeId, role, cluster, root);
      const next = { ...node, certificateRole: role, certificateKeyDigest: keyDigest };
      await this.#deps.writer.write([updateAction('node', next)], signal);
      return this.#response(nodeId, role, certificatePem, cluster, root);
    });
  }

  /**
   * Renews the certificate of a node that was offline while its certificate expired or the root CA of the certificate
   * was rotated out. The node authenticates by signing the request with that certificate's key, which must match the
   * key recorded in the store. An attacker with an old root key can forge certificates but does not have the node's
   * key.
   *
   * Throws ShoalError `unauthenticated` if the proof fails, and NodeRemovedError if the node was removed.
   */
  async recover(
    request: Readonly<{ csrPem: string; certificatePem: string; signature: Uint8Array }>,
    signal?: AbortSignal,
  ): Promise<NodeCertificate> {
    const { store, signer } = this.#deps;
    const { csrPem, certificatePem, signature } = request;
    const holder = this.#previousHolder(certificatePem);
    if (holder === undefined)
      throw recoveryDenied('the certificate was not issued by this cluster');
    if (!signer.isRecoverySigned(csrPem, certificatePem, signature)) {
      throw recoveryDenied('the request is not signed with the key of the certificate');
    }
    const node = store.get('node', holder.nodeId);
    if (node === undefined) throw new NodeRemovedError(holder.nodeId);
    if (!this.#isLatestCertificate(node, certificatePem)) {
      throw recoveryDenied('the certificate is not the latest one issued to the node');
    }
    const renewed = await this.renew(holder.nodeId, csrPem, signal);
    this.#deps.log.info('node re-authenticated with its previous certificate', {
      nodeId: holder.nodeId,
    });
    return renewed;
  }

  /**
   * Reports whether a client may call `recover` although TLS no longer accepts its certificate. A node's latest
   * certificate is admitted. A removed node is admitted too, so that it can be notified of its removal.
   */
  mayRecover(certificatePem: string): boolean {
    const { store } = this.#deps;
    if (store.cluster()?.rootCa === undefined) return false;
    const holder = this.#previousHolder(certificatePem);
    if (holder === undefined) return false;
    const node = store.get('node', holder.nodeId);
    return node === undefined || this.#isLatestCertificate(node, certificatePem);
  }

  /** Returns the certificate's holder, or undefined if no current or former root of this cluster signed it. */
  #previousHolder(certificatePem: string) {
    const { signer, clock } = this.#deps;
    const { cluster, root } = this.#root();
    const holder = signer.holderOf(certificatePem);
    const isOurs =
      holder?.clusterId === cluster.id &&
      signer.isIssuedByAny(certificatePem, knownRootsPem(root, clock.now()));
    return isOurs ? holder : undefined;
  }

  /**
   * Reports whether the certificate has the key that was last issued to the node or that the node last reported. The
   * two keys differ if the response to a renewal was lost.
   */
  #isLatestCertificate(node: Node, certificatePem: string): boolean {
    const digest = this.#deps.signer.keyDigest(certificatePem);
    return digest === node.certificateKeyDigest || digest === node.description?.tls?.keyDigest;
  }

  #root(): { cluster: Cluster; root: RootCa } {
    const cluster = this.#deps.store.cluster();
    if (cluster?.rootCa === undefined) {
      throw new ShoalError(
        'unavailable',
        'the cluster is not initialized yet: try again in a moment',
      );
    }
    return { cluster, root: cluster.rootCa };
  }

  #entryByToken(
    token: string,
    cluster: Cluster,
    root: RootCa,
  ): { role: NodeRole; host?: PoolHost; labels?: Readonly<Record<string, string>> } {
    const parsed = parseJoinToken(token);
    const { rootDigest, secret } = parsed;
    if (rootDigest !== this.#deps.signer.rootDigest(root.certificatePem)) {
      throw new ShoalError(
        'permission-denied',
        'invalid join token: the token belongs to another cluster',
      );
    }
    if (parsed.grant !== undefined) {
      const labels = this.#deps.signer.grantedLabels(parsed, root);
      if (labels === undefined) throw staleToken('shoal cluster join-token worker --label');
      return { role: NodeRole.WORKER, labels };
    }
    // An empty stored secret must never match, so that a partially initialized cluster admits no node.
    const matches = (stored: string) => stored !== '' && sameSecret(secret, stored);
    if (matches(root.managerSecret)) return { role: NodeRole.MANAGER };
    if (matches(root.workerSecret)) return { role: NodeRole.WORKER };
    const host = poolHostOf(cluster, secret);
    const before = this.#deps.store.get('node', host?.nodeId ?? '');
    if (host !== undefined && before?.status?.state !== NodeState.READY) {
      return { role: NodeRole.WORKER, host };
    }
    throw staleToken('shoal cluster join-token');
  }

  async #sign(
    csrPem: string,
    nodeId: string,
    role: NodeRole,
    cluster: Cluster,
    root: RootCa,
  ): Promise<{ certificatePem: string; keyDigest: string }> {
    const { signer, clock } = this.#deps;
    const nowMs = clock.now();
    const { certificatePem, keyPem } = signingRoot(root);
    const holder = { nodeId, role: roleName(role), clusterId: cluster.id };
    const servers = cluster.spec?.externalCas ?? [];
    if (servers.length > 0) {
      const external = await externalSigner(this.#deps);
      const signed = await external.signNode(servers, csrPem, holder);
      return {
        certificatePem: signed + chainPem(root, nowMs),
        keyDigest: signer.keyDigest(signed),
      };
    }
    const signed = signer.sign({
      csrPem,
      caCertificatePem: certificatePem,
      caKeyPem: keyPem,
      ...holder,
      validityMs: validityMsOf(cluster.spec),
      nowMs,
    });
    return {
      certificatePem: signed + chainPem(root, nowMs),
      keyDigest: signer.issuedKeyDigest(signed),
    };
  }

  #response(
    nodeId: string,
    role: NodeRole,
    certificatePem: string,
    cluster: Cluster,
    root: RootCa,
  ): NodeCertificate {
    return {
      nodeId,
      role,
      clusterId: cluster.id,
      certificatePem,
      rootCaPem: trustedRootsPem(root),
      addressRanges: cluster.spec?.addressRanges,
      managers: [...agentClusterInfo(this.#deps.store).managers],
    };
  }
}

function staleToken(command: string): ShoalError {
  return new ShoalError(
    'permission-denied',
    `invalid join token: the token is no longer valid; run \`${command}\` to get the current one`,
  );
}

function recoveryDenied(why: string): ShoalError {
  return new ShoalError(
    'unauthenticated',
    `cannot re-authenticate the node with its previous certificate: ${why}; the node must rejoin the cluster`,
  );
}

/**
 * Returns the role for a new certificate. A demoted manager keeps its role until it has left Raft, because Raft
 * connections require a manager certificate.
 */
function roleNow({ spec, managerStatus }: Node): NodeRole {
  const isManager = spec?.role === NodeRole.MANAGER || managerStatus !== undefined;
  return isManager ? NodeRole.MANAGER : NodeRole.WORKER;
}

function roleName(role: NodeRole): CertificateRole {
  return role === NodeRole.MANAGER ? 'manager' : 'worker';
}
