import { createSecureContext, type PeerCertificate, type SecureContext } from 'node:tls';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { IdentitySource, TlsIdentity } from '../../pki/identity.ts';
import { type CertificateRole, peerRefusal } from '../../pki/roles.ts';

type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>;

/**
 * Client credentials for mutual TLS 1.3. Each new connection uses the current certificate, so a channel survives
 * certificate renewal. The server must have a manager certificate of this cluster, and its address is not checked.
 */
export class ClusterChannelCredentials extends ChannelCredentials {
  readonly #identity: IdentitySource;
  readonly #wanted: CertificateRole;
  #cached: { from: TlsIdentity; credentials: ChannelCredentials } | undefined;
  constructor(identity: IdentitySource, wanted: CertificateRole = 'manager') {
    super();
    this.#identity = identity;
    this.#wanted = wanted;
  }
  override _isSecure(): boolean {
    return true;
  }
  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }
  override _createSecureConnector(
    ...args: Parameters<ChannelCredentials['_createSecureConnector']>
  ): Connector {
    const first = this.#current()._createSecureConnector(...args);
    return {
      connect: (socket) =>
        this.#current()
          ._createSecureConnector(...args)
          .connect(socket),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => first.getCallCredentials(),
      destroy: () => first.destroy(),
    };
  }
  #current(): ChannelCredentials {
    const identity = this.#identity.current();
    if (this.#cached?.from !== identity) {
      const context = clientContext(identity);
      const { clusterId } = identity.holder;
      const checkServerIdentity = (_name: string, { subject }: PeerCertificate) => {
        const why = peerRefusal(subject, this.#wanted, clusterId);
        return why === undefined ? undefined : new Error(why);
      };
      this.#cached = {
        from: identity,
        credentials: ChannelCredentials.createFromSecureContext(context, { checkServerIdentity }),
      };
    }
    return this.#cached.credentials;
  }
}

const clientContexts = new WeakMap<TlsIdentity, SecureContext>();

/** Returns the TLS context of a client. Connections share it, because parsing the keys takes as long as a handshake. */
export function clientContext(identity: TlsIdentity): SecureContext {
  const context = clientContexts.get(identity) ?? createSecureContext(contextOptions(identity));
  clientContexts.set(identity, context);
  return context;
}

/** Returns the TLS options that both clients and servers use. */
export function contextOptions(identity: TlsIdentity) {
  return {
    ca: identity.rootsPem,
    cert: identity.certificatePem,
    key: identity.keyPem,
    minVersion: 'TLSv1.3' as const,
  };
}
