import type { ImageJson } from '../../shared/docker/api/engine.ts';
import type { SbomJson } from '../../shared/scan/scan.ts';
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { keyPassphrase } from '../backup/io/passphrase.ts';
import { BUILD_FLAGS, buildOptions } from '../build/build-options.ts';
import { buildImage } from '../build/io/build.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group } from '../command-line/command.ts';
import { createFile } from '../files/io/create-file.ts';
import { inputStream } from '../files/io/input-file.ts';
import { printLine, printList, printText, warn } from '../output/io/output.ts';
import { imageRows } from '../output/rows.ts';
import { policy } from './image-policy.ts';

const ls = command({
  name: 'ls',
  about: 'List the images on this host',
  examples: ['shoal image ls'],
  async run({ engine, flags }) {
    const images = await engine.get<ImageJson[]>('/images/json');
    printList(flags, images, imageRows(images));
  },
});

const load = command({
  name: 'load',
  about: 'Load images from a tar archive created by "docker save"',
  takes: 'FILE',
  examples: ['shoal image load web.tar'],
  async run({ engine, rest }) {
    const file = oneArgument(rest, 'a file');
    const answer = await engine.upload('/images/load?quiet=1', await inputStream(file));
    for (const line of answer.split('\n').filter(Boolean)) {
      const { stream, error } = JSON.parse(line) as { stream?: string; error?: string };
      if (error !== undefined) throw new Error(error);
      if (stream !== undefined) printText(stream);
    }
  },
});

const build = command({
  name: 'build',
  about: 'Build an image from a Dockerfile and print its ID',
  takes: 'PATH',
  flags: {
    tag: {
      short: 't',
      value: 'NAME',
      many: true,
      about: 'Name and optional tag of the image (format: NAME[:TAG])',
    },
    ...BUILD_FLAGS,
  },
  examples: ['shoal image build --tag web:2 .', 'shoal image build -t web --target prod ./web'],
  async run({ engine, flags, rest }) {
    const options = buildOptions(oneArgument(rest, 'a build context'), flags, flags.tag);
    printLine(await buildImage(engine, options));
  },
});

const sbom = command({
  name: 'sbom',
  about: 'Print the software bill of materials (SBOM) of an image as SPDX 2.3 JSON',
  takes: 'IMAGE',
  examples: ['shoal image sbom web:2 > web.spdx.json'],
  async run({ engine, rest }) {
    printLine(
      JSON.stringify(await engine.get(sbomPath(oneArgument(rest, 'an image'))), undefined, 2),
    );
  },
});

function sbomPath(image: string): string {
  return `/images/${encodeURIComponent(image)}/sbom`;
}

const scan = command({
  name: 'scan',
  about: 'Scan an image for known vulnerabilities. Exits with 1 if any are found',
  takes: 'IMAGE',
  flags: {
    db: {
      value: 'FILE',
      about: 'Vulnerability database in OSV format: zip, JSON or JSON Lines (required)',
    },
    severity: {
      value: 'LEVEL',
      about: 'Minimum severity to report: low, medium, high or critical',
    },
  },
  examples: [
    'shoal image scan --db debian.zip web:2',
    'shoal image scan --db all.zip --severity high web:2',
  ],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'an image');
    const { findingRows, scanned, severityNamed } = await import('../../shared/scan/scan.ts');
    const { osvRecords } = await import('../../shared/scan/io/osv-file.ts');
    const minSeverity = severityNamed(flags.severity ?? 'unknown');
    if (flags.db === undefined)
      throw new UsageError(
        '--db is required: specify a vulnerability database, for example a zip file from osv.dev',
      );
    if (minSeverity === undefined)
      throw new UsageError(
        `invalid --severity "${flags.severity}": expected low, medium, high or critical`,
      );
    const sbom = await engine.get<SbomJson>(sbomPath(name));
    const { findings, notes } = await scanned(sbom, osvRecords(flags.db), minSeverity);
    for (const note of notes) warn(note);
    if (findings.length > 0) process.exitCode = 1;
    printList(flags, findings, findingRows(findings));
  },
});

// Imported lazily, because loading the cryptography modules would slow down the startup of every command.
const signatures = () => import('../image/signatures.ts');
const keys = () => import('../image/io/signing-key.ts');

const PASSPHRASE = {
  'passphrase-file': {
    value: 'FILE',
    about:
      "Read the key's passphrase from the first line of a file (default: $COSIGN_PASSWORD, $SHOAL_PASSPHRASE, or prompt)",
  },
} as const satisfies Flags;

const generateKey = command({
  name: 'generate-key',
  about: 'Generate a key pair for signing images. The private key is encrypted with a passphrase',
  flags: {
    output: {
      value: 'PREFIX',
      about: 'Write the keys to PREFIX.key and PREFIX.pub (default: cosign)',
    },
    ...PASSPHRASE,
  },
  examples: ['shoal image generate-key', 'shoal image generate-key --output ci'],
  async run({ flags }) {
    const prefix = flags.output ?? 'cosign';
    const { newSigningKey } = await keys();
    const passphrase = await keyPassphrase(flags['passphrase-file'], true);
    const { privatePem, publicPem } = newSigningKey(passphrase);
    await createFile(`${prefix}.key`, privatePem, 0o600);
    await createFile(`${prefix}.pub`, publicPem, 0o644);
    printLine(
      `wrote the private key to ${prefix}.key (keep it secret) and the public key to ${prefix}.pub`,
    );
  },
});

const sign = command({
  name: 'sign',
  about: 'Sign a local image, and push the signature if the image is in a registry',
  takes: 'IMAGE',
  flags: {
    key: { value: 'FILE', about: "Private key file in cosign's format (required)" },
    ...PASSPHRASE,
  },
  examples: ['shoal image sign --key cosign.key registry.example/web:1'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'an image');
    if (flags.key === undefined)
      throw new UsageError('--key is required: specify the private key, for example cosign.key');
    const { text } = await readTextFile(flags.key);
    const passphrase = () => keyPassphrase(flags['passphrase-file'], false);
    printLine(await (await signatures()).signImage(engine, name, text, passphrase));
  },
});

const verify = command({
  name: 'verify',
  about: 'Verify the signature of a local image',
  takes: 'IMAGE',
  flags: { key: { value: 'FILE', about: 'Public key file (required)' } },
  examples: ['shoal image verify --key cosign.pub registry.example/web:1'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'an image');
    if (flags.key === undefined)
      throw new UsageError('--key is required: specify the public key, for example cosign.pub');
    const { text } = await readTextFile(flags.key);
    printLine(await (await signatures()).verifyImage(engine, name, text));
  },
});

export const image: Group = {
  name: 'image',
  about: 'Manage the images on this host, and the image policy of the cluster',
  commands: [ls, load, build, sbom, scan, generateKey, sign, verify, policy],
};
