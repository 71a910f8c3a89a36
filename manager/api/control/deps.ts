import type { Clock } from '../../../shared/clock.ts';
import type { Log } from '../../../shared/log.ts';
import type { Random } from '../../../shared/random.ts';
import type { NodeGet } from '../../../shared/volumes/node-report.ts';
import type { ExternalDeps } from '../../model/nodes/external-signer.ts';
import type { SigningRoot } from '../../model/nodes/trust.ts';
import type { BundleReader } from '../../model/routes/certificate-secret.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import type { WatchableStore, Writer } from '../../store/types.ts';

export type ControlDeps = Readonly<{
  store: WatchableStore;
  writer: Writer;
  consensus: Pick<Consensus, 'readBarrier' | 'status'>;
  clock: Clock;
  random: Random;
  log: Log;
  /** Returns the digest of a PEM root certificate, as used in join tokens. See `shared/pki/io/x509.ts`. */
  rootDigest(certificatePem: string): string;
  roots: RootFactory;
  /** If absent, the preview of a removal uses the nodes' stored reports. */
  getFromNode?: NodeGet;
  /** If true, `store` is the draft on which a deployment is checked. */
  isDeploymentCheck?: boolean;
}> &
  ExternalDeps;

/** Key operations for root CA rotation and for the certificates of routes. Implemented in `shared/pki/io`. */
export interface RootFactory {
  create(nowMs: number): SigningRoot;
  /** Returns a certificate for the public key of `nextPem`, signed by `root`. */
  crossSign(nextPem: string, root: SigningRoot, nowMs: number): string;
  /** Throws ShoalError `invalid-argument` if the certificate and key cannot serve as a root CA. */
  check(certificatePem: string, keyPem: string, nowMs: number): void;
  readBundle: BundleReader;
}
