import type { FileJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import { oneArgument, pairsOf, requireArguments, UsageError } from '../command-line/arguments.ts';
import { type Command, command, type Group, STALE } from '../command-line/command.ts';
import { parseTimeoutMs, TIMEOUT_FLAG } from '../command-line/timeout-flag.ts';
import { readPayload } from '../files/io/input-file.ts';
import { interruptible } from '../follow/io/interruptible.ts';
import { fileDetails } from '../output/details.ts';
import { printData, printLine, printList } from '../output/io/output.ts';
import { confirmRemoval, YES } from '../output/io/removal.ts';
import { fileRows } from '../output/rows.ts';
import { withFileNames } from '../project/io/short-names.ts';
import { YES_TO_PLAN } from '../stack/ask/review.ts';
import { idsIn, rotate } from '../stack/secrets/rotate.ts';
import type { FileKind } from '../stack/secrets/versions.ts';

/** `name` and `file` appear in the examples. */
type Subject = Readonly<{ kind: FileKind; name: string; file: string }>;

const pathOf = (kind: FileKind, name: string): string => `/${kind}s/${encodeURIComponent(name)}`;

function nameAndFile([name, file, ...more]: readonly string[]): [string, string] {
  if (name !== undefined && file !== undefined && more.length === 0) return [name, file];
  throw new UsageError(
    'this command requires exactly two arguments: a name and a file ("-" for standard input)',
  );
}

const ls = ({ kind }: Subject): Command =>
  command({
    name: 'ls',
    about: `List ${kind}s`,
    flags: STALE,
    examples: [`shoal ${kind} ls`],
    async run({ engine, flags }) {
      const objects = await engine.get<FileJson[]>(`/${kind}s`);
      printList(flags, objects, fileRows(objects, Date.now()));
    },
  });

const create = ({ kind, name, file }: Subject): Command =>
  command({
    name: 'create',
    about: `Create a ${kind} from the exact bytes of a file. Pass "-" to read standard input`,
    takes: 'NAME FILE',
    flags: { label: { short: 'l', value: 'KEY=VALUE', many: true, about: 'Set a label' } },
    examples: [`shoal ${kind} create ${name} ${file}`],
    async run({ engine, flags, rest }) {
      const [Name, path] = nameAndFile(rest);
      const Labels = pairsOf('--label', flags.label);
      const Data = Buffer.from(await readPayload(path)).toString('base64');
      const { ID } = await engine.post<{ ID: string }>(`/${kind}s/create`, { Name, Labels, Data });
      printLine(ID);
    },
  });

const inspect = ({ kind, name }: Subject): Command =>
  command({
    name: 'inspect',
    about: `Show a ${kind} and the services that use it. The output ${kind === 'secret' ? 'omits' : 'includes'} the ${kind}'s content`,
    takes: 'NAME',
    flags: STALE,
    examples: [`shoal ${kind} inspect ${name}`],
    async run({ engine, flags, rest }) {
      const json = await engine.get<FileJson>(pathOf(kind, oneArgument(rest, `a ${kind}`)));
      const users = (await engine.get<ServiceJson[]>('/services'))
        .filter(({ Spec }) => idsIn(Spec, kind, [json]).includes(json.ID))
        .map(({ Spec }) => Spec.Name);
      printData(flags, { json, text: fileDetails(json, users) });
    },
  });

const rm = ({ kind, name }: Subject): Command =>
  command({
    name: 'rm',
    about: `Remove ${kind}s that no service uses`,
    takes: 'NAME...',
    flags: YES,
    examples: [`shoal ${kind} rm ${name}`],
    async run({ engine, flags, rest }) {
      const names = new Map<string, string>();
      for (const given of requireArguments(rest, `a ${kind}`)) {
        const { ID, Spec } = await engine.get<FileJson>(pathOf(kind, given));
        names.set(ID, Spec.Name);
      }
      await confirmRemoval(engine, `${kind} ${[...names.values()].join(', ')}`, flags.yes);
      for (const [id, removed] of names) {
        await engine.remove(pathOf(kind, id));
        printLine(removed);
      }
    },
  });

const rotation = ({ kind, name, file }: Subject): Command =>
  command({
    name: 'rotate',
    about: `Replace the content of a ${kind} with the content of a file, and update the services that use it`,
    takes: 'NAME FILE',
    flags: { ...TIMEOUT_FLAG, ...YES_TO_PLAN },
    waits: true,
    examples: [`shoal ${kind} rotate ${name} ${file}`],
    async run({ engine, flags, rest }) {
      const [given, path] = nameAndFile(rest);
      const data = await readPayload(path);
      const options = { withinMs: parseTimeoutMs(flags.timeout), yes: flags.yes };
      await interruptible(engine, (signal) =>
        rotate(engine, kind, given, data, { ...options, signal }),
      );
    },
  });

function group(subject: Subject): Group {
  const named = [inspect, rotation, rm].map((declare) =>
    withFileNames(subject.kind, declare(subject)),
  );
  const commands = [ls(subject), create(subject), ...named];
  return { name: subject.kind, about: `Manage ${subject.kind}s`, commands };
}

export const secret = group({ kind: 'secret', name: 'db-password', file: 'password.txt' });
export const config = group({ kind: 'config', name: 'site', file: 'nginx.conf' });
