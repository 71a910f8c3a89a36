import { messageOf } from '../../shared/errors.ts';
import { EVENT_SINK_LABEL } from '../../shared/labels/names.ts';
import {
  ALERT_SINK_TYPES,
  type AlertSinkType,
  isAlertSinkType,
} from '../../shared/model/cluster/alert-sink.ts';
import { SEVERITIES, type Severity } from '../../shared/problems/kinds.ts';
import { oneArgument, requireArguments, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Values } from '../command-line/command.ts';
import { type Engine, EngineError, isNotFound } from '../engine/io/engine.ts';
import { inputFile } from '../files/io/input-file.ts';
import { printLine, printList } from '../output/io/output.ts';
import { readCredential } from '../terminal/io/prompt.ts';

type Sink = Readonly<{
  ID: string;
  Name: string;
  Type: string;
  Secrets: readonly string[];
  Error: string;
  MinSeverity?: Severity;
  Previews?: boolean;
}>;

const PATH = '/cluster/alert-sinks';
/** The names of a sink's secrets add up to 20 characters, and can have 64. */
const NAME = /^[a-z0-9]([\w.-]{0,38}[a-z0-9])?$/i;

const ADD_FLAGS = {
  'url-file': {
    value: 'FILE',
    about:
      'Read the URL of the webhook, topic or monitor from a file (default: a prompt, or standard input)',
  },
  'token-file': { value: 'FILE', about: 'ntfy: read an access token from a file' },
  smtp: {
    value: 'URL',
    about: 'Email: smtp://HOST:PORT for STARTTLS, or smtps://HOST:PORT for TLS',
  },
  from: { value: 'ADDRESS', about: 'Email: address of the sender' },
  to: { value: 'ADDRESS', many: true, about: 'Email: address of a recipient' },
  username: { value: 'NAME', about: 'Email and ntfy: user name' },
  'password-file': {
    value: 'FILE',
    about: "Read the user's password from a file (default: a prompt, or standard input)",
  },
  'ca-root': {
    value: 'FILE',
    about: "Root certificate of a private server (default: the system's roots)",
  },
  'min-severity': {
    value: 'SEVERITY',
    about: 'Send only alerts of at least this severity: critical, warning (default) or info',
  },
  previews: { about: 'Also send the alerts of temporary stacks' },
} as const satisfies Flags;
type AddFlags = Values<typeof ADD_FLAGS>;

const MESSAGE_FLAGS = ['ca-root', 'min-severity', 'previews'];
const FLAGS_OF_TYPE: Readonly<Record<AlertSinkType, readonly string[]>> = {
  slack: ['url-file', ...MESSAGE_FLAGS],
  discord: ['url-file', ...MESSAGE_FLAGS],
  ntfy: ['url-file', 'token-file', 'username', 'password-file', ...MESSAGE_FLAGS],
  email: ['smtp', 'from', 'to', 'username', 'password-file', ...MESSAGE_FLAGS],
  heartbeat: ['url-file', 'ca-root'],
};

export const sinkAdd = command({
  name: 'sink add',
  about: 'Add a sink, store its credentials as secrets, and send a test message from the cluster',
  takes: `${ALERT_SINK_TYPES.join('|')} [NAME]`,
  flags: ADD_FLAGS,
  examples: [
    'shoal alert sink add slack',
    'shoal alert sink add discord production --url-file webhook.txt',
    'shoal alert sink add ntfy --url-file topic.txt --token-file token.txt --min-severity critical',
    'shoal alert sink add email --smtp smtp://mail.example.com:587 --username shoal --from shoal@example.com --to ops@example.com',
    'shoal alert sink add heartbeat --url-file ping-url.txt',
  ],
  async run({ engine, flags, rest }) {
    const [type, name = type ?? '', ...more] = rest;
    // The errors do not quote the arguments, because one of them may be a pasted URL.
    if (rest.some((argument) => argument.includes('://')))
      throw new UsageError(
        'do not pass the URL as an argument: use the prompt, standard input or --url-file',
      );
    if (!isAlertSinkType(type) || more.length > 0)
      throw new UsageError(`specify a type (${ALERT_SINK_TYPES.join(', ')}) and an optional name`);
    if (!NAME.test(name))
      throw new UsageError('invalid name: use up to 40 letters, digits, "-", "_" and "."');
    checkFlags(type, flags);
    if ((await listSinks(engine)).some(({ Name }) => Name === name))
      throw new Error(`alert sink ${name} already exists: remove it, or specify another name`);
    const secrets = await readSecrets(type, flags);
    const settings = {
      type,
      url: flags.smtp,
      from: flags.from,
      to: flags.to,
      username: flags.username,
      'min-severity': flags['min-severity'],
      previews: flags.previews || undefined,
      ...Object.fromEntries(
        [...secrets.keys()].map((key) => [`${key}-secret`, secretName(name, key)]),
      ),
    };
    await addSink(engine, name, settings, secrets);
    const sent = type === 'heartbeat' ? 'the first heartbeat' : 'a test message';
    printLine(`Added the alert sink ${name} and sent ${sent}.`);
  },
});

export const sinkLs = command({
  name: 'sink ls',
  about: 'List the sinks, with the error of the last attempt to send a message',
  examples: ['shoal alert sink ls'],
  async run({ engine, flags }) {
    const sinks = await listSinks(engine);
    printList(flags, sinks, {
      headings: ['NAME', 'TYPE', 'RECEIVES', 'ERROR'],
      rows: sinks.map((sink) => [sink.Name, sink.Type, filterText(sink), sink.Error]),
    });
  },
});

export const sinkTest = command({
  name: 'sink test',
  about: 'Send a test message from the cluster',
  takes: 'NAME',
  examples: ['shoal alert sink test slack'],
  async run({ engine, rest }) {
    const name = oneArgument(rest, 'a name');
    await sendTest(engine, name);
    printLine(`Sent a test message to ${name}.`);
  },
});

export const sinkRm = command({
  name: 'sink rm',
  about: 'Remove one or more sinks, and the secrets that "add" created for them',
  takes: 'NAME...',
  examples: ['shoal alert sink rm slack'],
  async run({ engine, rest }) {
    for (const name of requireArguments(rest, 'a name')) {
      const sinks = await listSinks(engine);
      const sink = sinks.find(({ Name }) => Name === name);
      if (sink === undefined) throw new Error(`alert sink ${name} not found`);
      const shared = sinks.flatMap((other) => (other === sink ? [] : other.Secrets));
      const own = sink.Secrets.filter(
        (secret) => secret.startsWith(secretName(name, '')) && !shared.includes(secret),
      );
      await removeSink(engine, sink.ID, own);
      printLine(name);
    }
  },
});

function filterText({ Type, MinSeverity, Previews }: Sink): string {
  if (Type === 'heartbeat') return 'heartbeats';
  // A leader before version 0.4.0 has no filters.
  if (MinSeverity === undefined) return 'all alerts';
  const count = SEVERITIES.indexOf(MinSeverity) + 1;
  return [...SEVERITIES.slice(0, count), ...(Previews ? ['previews'] : [])].join(',');
}

function checkFlags(type: AlertSinkType, flags: AddFlags): void {
  for (const [flag, value] of Object.entries(flags)) {
    const isSet = typeof value === 'boolean' ? value : value.length > 0;
    if (flag in ADD_FLAGS && isSet && !FLAGS_OF_TYPE[type].includes(flag))
      throw new UsageError(`--${flag} does not apply to ${type}`);
    if (flag in ADD_FLAGS && flag.endsWith('-file') && String(value).includes('://'))
      throw new UsageError(`--${flag} takes the name of a file, not a URL`);
  }
  const { 'min-severity': minSeverity = 'warning' } = flags;
  if (!SEVERITIES.some((severity) => severity === minSeverity))
    throw new UsageError(`--min-severity must be one of ${SEVERITIES.join(', ')}`);
  if (type === 'email' && !(flags.smtp && flags.from && flags.to?.length))
    throw new UsageError('email requires --smtp, --from and --to');
  if (flags['password-file'] !== undefined && !flags.username)
    throw new UsageError('--password-file requires --username');
}

/** Returns the contents of the sink's secrets, by the start of their key in the settings. */
async function readSecrets(type: AlertSinkType, flags: AddFlags): Promise<Map<string, string>> {
  const wanted = [
    { key: 'url', label: 'URL', file: flags['url-file'], isUsed: type !== 'email' },
    { key: 'password', label: 'password', file: flags['password-file'], isUsed: !!flags.username },
    { key: 'token', label: 'token', file: flags['token-file'], isUsed: 'token-file' in flags },
  ].filter(({ isUsed }) => isUsed);
  const secrets = new Map<string, string>();
  for (const { key, label, file } of wanted)
    secrets.set(key, await readCredential(label, file, `--${key}-file`));
  if (flags['ca-root'] !== undefined) secrets.set('ca', (await inputFile(flags['ca-root'])).text);
  return secrets;
}

/** Creates and tests a sink. After a failure, it removes what it has created, so that the command can be repeated. */
async function addSink(
  engine: Engine,
  name: string,
  settings: object,
  secrets: ReadonlyMap<string, string>,
): Promise<void> {
  const create = async (kind: string, Name: string, text: string, Labels = {}) => {
    const Data = Buffer.from(text).toString('base64');
    return (await engine.post<{ ID: string }>(`/${kind}/create`, { Name, Labels, Data })).ID;
  };
  // The config is first, because it restricts the secrets that it names to administrators.
  const id = await create('configs', name, JSON.stringify(settings), { [EVENT_SINK_LABEL]: '' });
  const created: string[] = [];
  try {
    for (const [key, text] of secrets)
      created.push(await create('secrets', secretName(name, key), text));
    await sendTest(engine, name);
  } catch (error) {
    const result = await removeSink(engine, id, created).then(
      () => 'The sink was not added.',
      (failure) =>
        `The sink could not be removed (${messageOf(failure)}): run "shoal alert sink rm ${name}".`,
    );
    throw new Error(`${messageOf(error)}\n${result}`, { cause: error });
  }
}

/** Removes the secrets first, so that they are never left without the protection of the config. */
async function removeSink(engine: Engine, id: string, secrets: readonly string[]): Promise<void> {
  for (const secret of secrets) {
    await engine.remove(`/secrets/${encodeURIComponent(secret)}`).catch((error) => {
      if (!isNotFound(error)) throw error;
    });
  }
  await engine.remove(`/configs/${id}`);
}

async function listSinks(engine: Engine): Promise<readonly Sink[]> {
  try {
    return await engine.get<readonly Sink[]>(PATH);
  } catch (error) {
    if (!(error instanceof EngineError && [404, 501].includes(error.status))) throw error;
    throw new Error('alert sinks require Shoal 0.3.0: upgrade all managers', { cause: error });
  }
}

async function sendTest(engine: Engine, name: string): Promise<void> {
  await engine.post(`${PATH}/${encodeURIComponent(name)}/test`);
}

function secretName(sink: string, key: string): string {
  return `alert-sink-${sink}.${key}`;
}
