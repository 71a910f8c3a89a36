import type { NodeJson, TlsInfoJson } from '../../shared/docker/api/swarm.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { pairsOf, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { parseTimeoutMs } from '../command-line/timeout-flag.ts';
import type { Engine } from '../engine/io/engine.ts';
import { followUntil } from '../follow/io/follow.ts';
import { updateOnce } from '../follow/io/repeat.ts';
import { hostnameOf } from '../output/hostname.ts';
import { printLine, printNote, reasonPrinter } from '../output/io/output.ts';

type Cluster = Readonly<{
  Version: Readonly<{ Index: number }>;
  Spec: Readonly<{ CAConfig?: Readonly<{ ForceRotate?: number }> }>;
  TLSInfo: TlsInfoJson;
  RootRotationInProgress: boolean;
}>;

const rotationsOf = ({ Spec }: Cluster): number => Spec.CAConfig?.ForceRotate ?? 0;

export const clusterCa = command({
  name: 'ca',
  about:
    "Print the cluster's root certificate, or rotate it and wait until all nodes have switched to the new root",
  flags: {
    rotate: {
      about:
        'Replace the root certificate with a newly generated one, or with the certificate from --ca-cert',
    },
    'ca-cert': { value: 'FILE', about: 'Certificate of the new root' },
    'ca-key': { value: 'FILE', about: 'Private key of the new root' },
    'external-ca': {
      value: 'OPTIONS',
      many: true,
      about:
        "External certificate authority that signs the nodes' certificates, in the format protocol=cfssl,url=URL. The authorities that you pass replace the current list",
    },
    timeout: { value: 'DURATION', about: 'Maximum time to wait for the nodes (default: 15m)' },
  },
  waits: true,
  examples: ['shoal cluster ca > shoal-root.pem', 'shoal cluster ca --rotate'],
  async run({ engine, flags }) {
    const { rotate, 'ca-cert': certFile, 'ca-key': keyFile } = flags;
    const withinMs = parseTimeoutMs(flags.timeout);
    if (certFile !== undefined && !rotate) throw new UsageError('--ca-cert requires --rotate');
    if (keyFile !== undefined && certFile === undefined)
      throw new UsageError('--ca-key requires --ca-cert');
    const servers = flags['external-ca']?.map(parseServer);
    const SigningCACert = certFile && (await readTextFile(certFile)).text;
    const SigningCAKey = keyFile && (await readTextFile(keyFile)).text;
    if (rotate || servers !== undefined) {
      const createsRoot = rotate === true && certFile === undefined;
      await updateOnce<Cluster>(engine, '/swarm', {
        change(current) {
          const CACert = SigningCACert ?? current.TLSInfo.TrustRoot;
          const CAConfig = {
            ...current.Spec.CAConfig,
            ...(servers && { ExternalCAs: servers.map((server) => ({ ...server, CACert })) }),
            ForceRotate: rotationsOf(current) + (createsRoot ? 1 : 0),
            SigningCACert,
            SigningCAKey,
          };
          return { ...current.Spec, CAConfig };
        },
        isApplied: (current, before) => rotationsOf(current) !== rotationsOf(before),
      });
    }
    if (rotate) await waitForRotation(engine, withinMs);
    else if (servers !== undefined) printNote('replaced the servers that sign certificates\n');
    printLine((await engine.get<Cluster>('/swarm')).TLSInfo.TrustRoot.trimEnd());
  },
});

function parseServer(text: string): object {
  const { protocol, url, ...Options } = pairsOf('--external-ca', text.split(','));
  if (protocol && url) return { Protocol: protocol, URL: url, Options };
  throw new UsageError(`invalid --external-ca "${text}": expected protocol=cfssl,url=URL`);
}

/** Names the nodes that are down, because the rotation cannot finish without them. */
function waitForRotation(engine: Engine, withinMs: number): Promise<void> {
  const printReasons = reasonPrinter();
  const operation = { subject: 'the rotation of the root', check: 'shoal node ls' };
  return followUntil(operation, withinMs, async () => {
    const { TLSInfo, RootRotationInProgress } = await engine.get<Cluster>('/swarm');
    const behind = (await engine.get<NodeJson[]>('/nodes')).filter(
      ({ Description }) => !sameValue(Description.TLSInfo, TLSInfo),
    );
    const down = behind.filter(({ Status }) => Status.State !== 'ready');
    if (!RootRotationInProgress) return behind.length === down.length;
    printReasons(
      down.map((node) => `waiting for ${hostnameOf(node)}, which is down: start or remove it`),
    );
    return false;
  });
}
