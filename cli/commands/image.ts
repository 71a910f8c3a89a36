import type { SbomJson } from '../../shared/scan/scan.ts';
import { keyPassphrase } from '../backup/io/passphrase.ts';
import { BUILD_FLAGS, buildImage, buildOptions } from '../build/build.ts';
import { one, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group } from '../command-line/command.ts';
import type { ImageJson } from '../engine/types.ts';
import { inputFile, inputStream } from '../files/io/input-file.ts';
import { newFile } from '../files/io/new-file.ts';
import { printLine, printText, show, warn } from '../output/io/output.ts';
import { imageRows } from '../output/rows.ts';

const ls = command({
  name: 'ls',
  about: 'List the images of this host',
  examples: ['shoal image ls'],
  async run({ engine, flags }) {
    const images = await engine.get<ImageJson[]>('/images/json');
    show(flags, images, imageRows(images));
  },
});

const load = command({
  name: 'load',
  about: 'Load images from a tar archive, as "docker save" writes it',
  takes: 'FILE',
  examples: ['shoal image load web.tar'],
  async run({ engine, rest }) {
    const file = one(rest, 'a file');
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
  about: 'Build an image of a folder with a Dockerfile, and print its id',
  takes: 'FOLDER',
  flags: {
    tag: { short: 't', value: 'NAME', many: true, about: 'Name the image' },
    ...BUILD_FLAGS,
  },
  examples: ['shoal image build --tag web:2 .', 'shoal image build -t web --target prod ./web'],
  async run({ engine, flags, rest }) {
    const options = buildOptions(one(rest, 'a folder'), flags, flags.tag);
    printLine(await buildImage(engine, options));
  },
});

const sbom = command({
  name: 'sbom',
  about: 'List the packages in an image as SPDX 2.3 JSON',
  takes: 'IMAGE',
  examples: ['shoal image sbom web:2 > web.spdx.json'],
  async run({ engine, rest }) {
    printLine(JSON.stringify(await engine.get(sbomPath(one(rest, 'an image'))), undefined, 2));
  },
});

function sbomPath(image: string): string {
  return `/images/${encodeURIComponent(image)}/sbom`;
}

const scan = command({
  name: 'scan',
  about: 'Look for known vulnerabilities in an image; exit code 1 when there are any',
  takes: 'IMAGE',
  flags: {
    db: {
      value: 'FILE',
      about: "Read them from this file in OSV's format: zip, JSON or JSON lines",
    },
    severity: { value: 'LEVEL', about: 'Show low, medium, high or critical ones and those above' },
  },
  examples: [
    'shoal image scan --db debian.zip web:2',
    'shoal image scan --db all.zip --severity high web:2',
  ],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'an image');
    const { findingRows, scanned, severityNamed } = await import('../../shared/scan/scan.ts');
    const { osvRecords } = await import('../../shared/scan/io/osv-file.ts');
    const least = severityNamed(flags.severity ?? 'unknown');
    if (flags.db === undefined)
      throw new UsageError(
        'name a vulnerability database: --db FILE, for example a zip of osv.dev',
      );
    if (least === undefined)
      throw new UsageError(`--severity is low, medium, high or critical, not "${flags.severity}"`);
    const sbom = await engine.get<SbomJson>(sbomPath(name));
    const { findings, notes } = await scanned(sbom, osvRecords(flags.db), least);
    for (const note of notes) warn(note);
    if (findings.length > 0) process.exitCode = 1;
    show(flags, findings, findingRows(findings));
  },
});

// Imported lazily, because loading the cryptography modules would slow down the startup of every command.
const signatures = () => import('../image/signatures.ts');
const keys = () => import('../image/io/signing-key.ts');

const PASSPHRASE = {
  'passphrase-file': {
    value: 'FILE',
    about:
      "Read the key's passphrase from the first line of a file (default: COSIGN_PASSWORD, SHOAL_PASSPHRASE, else ask)",
  },
} as const satisfies Flags;

const generateKey = command({
  name: 'generate-key',
  about: 'Make a key for signatures: cosign.key, sealed by a passphrase, and cosign.pub',
  flags: {
    output: { value: 'PREFIX', about: 'Write PREFIX.key and PREFIX.pub (default: cosign)' },
    ...PASSPHRASE,
  },
  examples: ['shoal image generate-key', 'shoal image generate-key --output ci'],
  async run({ flags }) {
    const prefix = flags.output ?? 'cosign';
    const { newSigningKey } = await keys();
    const words = await keyPassphrase(flags['passphrase-file'], true);
    const { privatePem, publicPem } = newSigningKey(words);
    await newFile(`${prefix}.key`, privatePem, 0o600);
    await newFile(`${prefix}.pub`, publicPem, 0o644);
    printLine(
      `${prefix}.key signs: keep it secret. ${prefix}.pub verifies: give it to your hosts.`,
    );
  },
});

const sign = command({
  name: 'sign',
  about: 'Sign an image of this host, and push the signature if its registry has the image',
  takes: 'IMAGE',
  flags: { key: { value: 'FILE', about: 'The private key, as cosign has it' }, ...PASSPHRASE },
  examples: ['shoal image sign --key cosign.key registry.example/web:1'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'an image');
    if (flags.key === undefined) throw new UsageError('name the private key: --key cosign.key');
    const { text } = await inputFile(flags.key);
    const words = () => keyPassphrase(flags['passphrase-file'], false);
    printLine(await (await signatures()).signImage(engine, name, text, words));
  },
});

const verify = command({
  name: 'verify',
  about: 'Check that an image of this host is signed by a key',
  takes: 'IMAGE',
  flags: { key: { value: 'FILE', about: 'The public key' } },
  examples: ['shoal image verify --key cosign.pub registry.example/web:1'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'an image');
    if (flags.key === undefined) throw new UsageError('name the public key: --key cosign.pub');
    const { text } = await inputFile(flags.key);
    printLine(await (await signatures()).verifyImage(engine, name, text));
  },
});

export const image: Group = {
  name: 'image',
  about: 'Build, list, load, sign and examine the images of this host',
  commands: [ls, load, build, sbom, scan, generateKey, sign, verify],
};
