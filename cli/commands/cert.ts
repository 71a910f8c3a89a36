import { ShoalError } from '../../shared/errors.ts';
import { systemClock } from '../../shared/io/system.ts';
import { directoryUrl, isLetsEncrypt } from '../../shared/model/http/acme.ts';
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { printable } from '../../shared/text/text.ts';
import { oneArgument, switchOf, UsageError } from '../command-line/arguments.ts';
import { type Call, command, type Flags, type Group } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { follow } from '../follow/io/follow.ts';
import { repeat } from '../follow/io/repeat.ts';
import { printLine, printList, printOutput } from '../output/io/output.ts';

const ACME_PATH = '/cluster/ingress/acme';
const CERTIFICATES_PATH = '/cluster/ingress/certificates';
/** Covers the longest wait for DNS servers. */
const RENEWAL_WAIT_MS = 300_000;

type AcmeJson = Readonly<{
  Directory: string;
  Email: string;
  CARoot: string;
  EABKeyID: string;
  EABSecret: string;
  DNSForAll: boolean;
  Profile: string;
}>;
type CertificateJson = Readonly<{
  Host: string;
  /** Absent until a certificate is issued. */
  ID?: string;
  Source: string;
  Issuer: string;
  NotAfter?: string;
  Pending: boolean;
  RenewalRequested: boolean;
  Blocked: boolean;
  Failed: boolean;
  Error: string;
  NextAttempt?: string;
}>;
type CertificatesJson = Readonly<{ Roots: string; Certificates: readonly CertificateJson[] }>;

const ENABLE_FLAGS = {
  directory: { value: 'URL', about: 'ACME directory: letsencrypt, letsencrypt-staging or a URL' },
  email: { value: 'ADDRESS', about: 'Contact address of the account' },
  'accept-terms': { about: "Accept the certificate authority's terms of service" },
  'ca-root': {
    value: 'FILE',
    about: "Root certificate of a private ACME directory (default: the system's roots)",
  },
  'eab-key-id': { value: 'ID', about: 'Key ID for external account binding' },
  'eab-secret': { value: 'SECRET', about: 'Secret with the HMAC key for external account binding' },
  'dns-for-all': {
    about: 'Use the DNS-01 challenge for all host names, instead of only for wildcard names',
  },
  'no-dns-for-all': { about: 'Use the DNS-01 challenge only for wildcard names (default)' },
  profile: {
    value: 'NAME',
    about: "Certificate profile, such as shortlived (default: the certificate authority's choice)",
  },
} as const satisfies Flags;

const acme = command({
  name: 'acme',
  about:
    "Obtain the routes' certificates from an ACME certificate authority, such as Let's Encrypt. Settings that you omit keep their values, and an empty value such as --profile= clears a setting",
  takes: 'enable|disable|inspect',
  flags: ENABLE_FLAGS,
  examples: [
    'shoal cert acme enable --directory letsencrypt --email ops@example.com --accept-terms',
    'shoal cert acme enable --directory https://ca.example.com/acme/directory --ca-root root.pem --email ops@example.com --accept-terms',
    'shoal cert acme inspect',
    'shoal cert acme disable',
  ],
  async run(call) {
    const { engine, flags, rest } = call;
    const action = rest.join(' ');
    if (action === 'enable') return enable(call);
    if (action !== 'disable' && action !== 'inspect') {
      throw new UsageError('"shoal cert acme" requires one of: enable, disable, inspect');
    }
    const misplaced = Object.entries(flags).find(([name, value]) => value && name in ENABLE_FLAGS);
    if (misplaced)
      throw new UsageError(`--${misplaced[0]} applies only to "shoal cert acme enable"`);
    if (action === 'disable') await engine.remove(ACME_PATH);
    const settings = await engine.get<AcmeJson>(ACME_PATH);
    printOutput(flags, { json: settings, text: settingsText(settings) });
  },
});

async function enable({ engine, flags }: Call<typeof ENABLE_FLAGS>): Promise<void> {
  const before = await engine.get<AcmeJson>(ACME_PATH);
  const { directory = before.Directory, email = before.Email, 'ca-root': rootPath } = flags;
  if (!directory || !email)
    throw new UsageError('"shoal cert acme enable" requires --directory and --email');
  if (!flags['accept-terms'] && directoryUrl(directory) !== before.Directory) {
    // The certificate authority is not contacted before its terms are accepted, not even to look them up.
    const where = isLetsEncrypt(directoryUrl(directory))
      ? 'at https://letsencrypt.org/repository/'
      : 'that its directory links to as "termsOfService"';
    throw new UsageError(
      `read the certificate authority's terms of service ${where}, and add --accept-terms`,
    );
  }
  const enabled = await engine.post<{ Directory: string; TermsOfService: string }>(ACME_PATH, {
    Directory: directory,
    Email: email,
    AcceptTerms: true,
    CARoot: rootPath ? (await readTextFile(rootPath)).text : (rootPath ?? before.CARoot),
    EABKeyID: flags['eab-key-id'] ?? before.EABKeyID,
    EABSecret: flags['eab-secret'] ?? before.EABSecret,
    DNSForAll: switchOf(flags, 'dns-for-all') ?? before.DNSForAll,
    Profile: flags.profile ?? before.Profile,
  });
  const terms =
    enabled.TermsOfService && `Accepted terms of service: ${printable(enabled.TermsOfService)}\n`;
  printOutput(flags, {
    json: enabled,
    text: `ACME is enabled with ${enabled.Directory}\n${terms}`,
  });
}

function settingsText({
  Directory,
  Email,
  CARoot,
  EABKeyID,
  DNSForAll,
  Profile,
}: AcmeJson): string {
  if (Directory === '')
    return 'ACME is disabled. Issued certificates are used until they expire.\n';
  return [
    `Directory:  ${Directory}`,
    `Email:      ${Email}`,
    `CA root:    ${CARoot === '' ? 'system' : 'custom'}`,
    `EAB key ID: ${printable(EABKeyID) || 'none'}`,
    `DNS-01:     ${DNSForAll ? 'all names' : 'wildcards'}`,
    `Profile:    ${Profile || 'default'}`,
    '',
  ].join('\n');
}

const ls = command({
  name: 'ls',
  about: 'List the certificates of the routes, with their expiry and their last error',
  examples: ['shoal cert ls'],
  async run({ engine, flags }) {
    const { Certificates } = await engine.get<CertificatesJson>(CERTIFICATES_PATH);
    printList(flags, Certificates, {
      headings: ['HOST', 'SOURCE', 'ISSUER', 'EXPIRES', 'NEXT ATTEMPT', 'ERROR'],
      rows: Certificates.map((one) => [
        one.Host,
        one.Source || 'none',
        one.Issuer,
        timeOf(one.NotAfter),
        one.Pending && !one.Failed ? 'in progress' : timeOf(one.NextAttempt),
        one.Error,
      ]),
    });
  },
});

const renew = command({
  name: 'renew',
  about: 'Renew the certificate of a host name now',
  takes: 'HOST',
  waits: true,
  examples: ['shoal cert renew shop.example.com'],
  async run({ engine, flags, rest }) {
    const renewed = await renewCertificate(engine, oneArgument(rest, 'a host name').toLowerCase());
    if (flags.format === 'json') printOutput(flags, { json: renewed, text: '' });
    else
      printLine(
        `Renewed the certificate of ${renewed.Host}. It expires at ${timeOf(renewed.NotAfter)}.`,
      );
  },
});

const ca = command({
  name: 'ca',
  about:
    "Print the root certificate of the cluster's own CA. That CA issues the certificates of HTTP routes if you do not use ACME",
  examples: ['shoal cert ca > root.pem'],
  async run({ engine, flags }) {
    const { Roots } = await engine.get<CertificatesJson>(CERTIFICATES_PATH);
    printOutput(flags, { json: { Roots }, text: Roots });
  },
});

export const cert: Group = {
  name: 'cert',
  about: 'Manage the HTTPS certificates of the routes',
  commands: [ls, renew, ca, acme],
};

/** Requests a renewal and waits for its outcome. */
async function renewCertificate(engine: Engine, host: string): Promise<CertificateJson> {
  const operation = {
    subject: `the certificate of ${host}`,
    check: 'shoal cert ls',
  };
  const read = async () => {
    const { Certificates } = await engine.get<CertificatesJson>(CERTIFICATES_PATH);
    return Certificates.find(({ Host }) => Host === host);
  };
  const before = await read();
  const isReplaced = ({ ID }: CertificateJson) => ID !== before?.ID;
  await repeat(async (isRetry) => {
    // Certificate authorities limit the number of certificates for a name.
    const now = isRetry ? await read() : undefined;
    if (now && (now.RenewalRequested || isReplaced(now))) return;
    await engine.post(`${CERTIFICATES_PATH}/${encodeURIComponent(host)}/renew`);
  }, operation);
  const endMs = systemClock.monotonicMs() + RENEWAL_WAIT_MS;
  return follow(operation, async () => {
    const state = await read();
    if (state === undefined) throw new ShoalError('not-found', `the route of ${host} was removed`);
    const isRunning = state.Pending || state.RenewalRequested;
    if (state.Blocked || (!isRunning && (state.Failed || !isReplaced(state)))) {
      throw new ShoalError(
        'failed-precondition',
        `the certificate was not renewed: ${state.Error || 'the leader has issued no new one. Run "shoal status"'}`,
      );
    }
    if (!isRunning) return state;
    if (systemClock.monotonicMs() < endMs) return undefined;
    const reason = state.Error && `. The last error was: ${state.Error}`;
    throw new ShoalError(
      'unavailable',
      `the renewal has not finished and continues in the background${reason}`,
    );
  });
}

function timeOf(time: string | undefined): string {
  return time?.replace(/\.\d+/, '') ?? '';
}
