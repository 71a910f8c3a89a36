import {
  addSink,
  checkSinkIsNew,
  listSinks,
  removeSink,
  sinkFilterText,
  sinkNameFault,
  testSink,
} from '../../shared/dashboard/alert-sinks.ts';
import {
  ALERT_SINK_TYPES,
  type AlertSinkType,
  isAlertSinkType,
} from '../../shared/model/cluster/alert-sink.ts';
import { SEVERITIES } from '../../shared/problems/kinds.ts';
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { oneArgument, requireArguments, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Values } from '../command-line/command.ts';
import { printLine, printList } from '../output/io/output.ts';
import { readCredential } from '../terminal/io/prompt.ts';

const ADD_FLAGS = {
  'url-file': {
    value: 'FILE',
    about:
      'Read the URL of the webhook, ntfy topic or heartbeat monitor from a file (default: a prompt, or standard input)',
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
  previews: {
    about:
      'Also send the alerts of temporary stacks (those deployed with --expires), such as previews of pull requests',
  },
  deployments: { about: 'Also announce each successful deployment and manual rollback of a stack' },
} as const satisfies Flags;
type AddFlags = Values<typeof ADD_FLAGS>;

const MESSAGE_FLAGS = ['ca-root', 'min-severity', 'previews', 'deployments'];
const FLAGS_OF_TYPE: Readonly<Record<AlertSinkType, readonly string[]>> = {
  slack: ['url-file', ...MESSAGE_FLAGS],
  discord: ['url-file', ...MESSAGE_FLAGS],
  ntfy: ['url-file', 'token-file', 'username', 'password-file', ...MESSAGE_FLAGS],
  email: ['smtp', 'from', 'to', 'username', 'password-file', ...MESSAGE_FLAGS],
  heartbeat: ['url-file', 'ca-root'],
};

export const sinkAdd = command({
  name: 'sink add',
  about:
    "Add a sink, which is a destination for alerts, such as a Slack channel. The command stores the sink's credentials as secrets, and sends a test message from the cluster",
  takes: `${ALERT_SINK_TYPES.join('|')} [NAME]`,
  flags: ADD_FLAGS,
  examples: [
    'shoal alert sink add slack',
    'shoal alert sink add slack releases --deployments',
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
    const fault = sinkNameFault(name);
    if (fault !== undefined) throw new UsageError(fault);
    checkFlags(type, flags);
    await checkSinkIsNew(engine, name);
    const secrets = await readSecrets(type, flags);
    const settings = {
      type,
      url: flags.smtp,
      from: flags.from,
      to: flags.to,
      username: flags.username,
      'min-severity': flags['min-severity'],
      previews: flags.previews || undefined,
      deployments: flags.deployments || undefined,
    };
    await addSink(engine, name, settings, secrets);
    const sent = type === 'heartbeat' ? 'the first heartbeat' : 'a test message';
    printLine(`Added the alert sink ${name} and sent ${sent}.`);
  },
});

export const sinkLs = command({
  name: 'sink ls',
  about:
    'List the alert sinks. If the last attempt to send a message to a sink failed, the list shows the error',
  examples: ['shoal alert sink ls'],
  async run({ engine, flags }) {
    const sinks = await listSinks(engine);
    printList(flags, sinks, {
      headings: ['NAME', 'TYPE', 'RECEIVES', 'ERROR'],
      rows: sinks.map((sink) => [sink.Name, sink.Type, sinkFilterText(sink), sink.Error]),
    });
  },
});

export const sinkTest = command({
  name: 'sink test',
  about: 'Send a test message from the cluster to an alert sink',
  takes: 'NAME',
  examples: ['shoal alert sink test slack'],
  async run({ engine, rest }) {
    const name = oneArgument(rest, 'a name');
    await testSink(engine, name);
    printLine(`Sent a test message to ${name}.`);
  },
});

export const sinkRm = command({
  name: 'sink rm',
  about: 'Remove one or more sinks, and the secrets that "alert sink add" created for them',
  takes: 'NAME...',
  examples: ['shoal alert sink rm slack'],
  async run({ engine, rest }) {
    for (const name of requireArguments(rest, 'a name')) {
      await removeSink(engine, name);
      printLine(name);
    }
  },
});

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
  if (flags['ca-root'] !== undefined)
    secrets.set('ca', (await readTextFile(flags['ca-root'])).text);
  return secrets;
}
