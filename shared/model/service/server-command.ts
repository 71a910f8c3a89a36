// Recognizes the commands that start a service's server, however they are spelled.
import { officialImageName, repositoryOf } from '../../docker/reference.ts';

type Words = readonly string[];

/** The entrypoint and the arguments of a container. An empty list stands for the image's. */
export type Invocation = Readonly<{ command: Words; args: Words }>;

const OFFICIAL_DATABASES: ReadonlySet<string> = new Set([
  ...['cassandra', 'couchdb', 'elasticsearch', 'influxdb', 'mariadb', 'mongo', 'mysql'],
  ...['neo4j', 'percona', 'postgres', 'redis'],
]);

/** Matches the signature of a process that opens a database's files for writing. */
const DATABASE_SERVER =
  /^(postgres|postmaster|pg_resetwal|(mysqld|mariadbd)(.safe)?|mongod|(redis|valkey|keydb)-server|influxd|etcd|cassandra|couchdb|elasticsearch|clickhouse.server|rabbitmq-server|neo4j( console| start)?$|pg_ctl(cluster)? (.* )?(re)?start)( |$)/;
const SHELL = /^(a|ba|da|k|z)?sh$/;
/** Programs whose first argument that is not an option names the real program, even as the value of an option. */
const INTERPRETER = /^(python[\d.]*|node|bun|deno|ruby|perl|php|java|dotnet)$/;
/** Programs that run their arguments as a command. */
const WRAPPER = /^(exec|env|nohup|nice|setsid|sudo|tini|dumb-init|busybox|.*entrypoint.*)$/;
/** Wrappers with one argument before the command, which is a user or a duration. */
const WRAPPER_WITH_OPERAND = /^(gosu|su-exec|su|runuser|timeout)$/;
const QUERIES = ['--version', '--help', '-V'];

export function isDatabaseImage(image: string): boolean {
  return (
    OFFICIAL_DATABASES.has(officialImageName(image) ?? '') ||
    repositoryOf(image) === 'docker.io/valkey/valkey'
  );
}

/** Reports whether a container starts the server of a well-known database. */
export function startsDatabase(container: Invocation & Readonly<{ image: string }>): boolean {
  const { image, args } = container;
  if (isQuery(container)) return false;
  if (signaturesOf(container).some((one) => DATABASE_SERVER.test(one))) return true;
  const hasOwnProgram = processesOf(container.command).length > 0;
  return (
    isDatabaseImage(image) && !hasOwnProgram && (areOptions(args) || /\.conf$/.test(args[0] ?? ''))
  );
}

/**
 * Compares a command with that of a replica of the same image. Returns `same` if it starts the replica's main process,
 * and `options` if it only passes options to the replica's entrypoint, which usually passes them on to that process.
 */
export function likenessOf(own: Invocation, replica: Invocation): 'same' | 'options' | 'other' {
  if (isQuery(own)) return 'other';
  // A script usually prepares the server's start, so only its last process counts.
  const main = linesOf(replica).flatMap((line) => processesOf(line).slice(-1).map(signatureOf));
  if (signaturesOf(own).some((one) => main.includes(one))) return 'same';
  const [entrypoint, usual] = [own, replica].map(({ command }) =>
    processesOf(command).map(signatureOf).join(),
  );
  if (entrypoint !== usual || !areOptions(own.args)) return 'other';
  if (own.args.length === 0) return 'same';
  return SHELL.test(entrypoint ?? '') ? 'other' : 'options';
}

const isOption = (word: string) => word.startsWith('-');
const isScriptFlag = (word: string) => /^-[a-z]*c$/.test(word);
const areOptions = ([first]: Words) => first === undefined || isOption(first);
const programOf = (word = '') => word.slice(word.lastIndexOf('/') + 1);

function isQuery({ command, args }: Invocation): boolean {
  const words = [...command, ...args];
  return words.length <= 3 && QUERIES.includes(words.at(-1) ?? '');
}

/** An entrypoint can run its arguments as a command, so those are a command line of their own. */
function linesOf({ command, args }: Invocation): Words[] {
  const isScript = command.some((word) => SHELL.test(programOf(word)));
  return command.length === 0 || isScript ? [[...command, ...args]] : [[...command, ...args], args];
}

function signaturesOf(invocation: Invocation): string[] {
  return linesOf(invocation).flatMap(processesOf).map(signatureOf);
}

/** Returns the program and its operands. Options and their values are omitted, because they only configure the process. */
function signatureOf([program, ...rest]: Words): string {
  const name = programOf(program);
  const script = INTERPRETER.test(name) ? rest.findIndex((word) => !isOption(word)) : -1;
  const isValue = (at: number) => /^-[^=]*$/.test(rest[at - 1] ?? '');
  const operands = rest.filter((word, at) => at === script || !(isOption(word) || isValue(at)));
  // In `pg_ctl -w start`, the action follows an option without a value.
  const words = name === 'pg_ctl' ? rest : operands;
  return [name, ...words.map((word) => word.replace(/^\.\//, ''))].join(' ');
}

/** Returns the processes that a command line starts, without wrappers and with the commands of a shell's `-c`. */
function processesOf(line: Words): Words[] {
  const lastFlag = line.slice(0, -1).findLastIndex(isScriptFlag);
  let at = 0;
  for (; at < line.length; at++) {
    const word = line[at] ?? '';
    const name = programOf(word);
    if (at < lastFlag && (SHELL.test(name) || name === 'su' || name === 'runuser')) {
      const flag = line.findIndex((one, index) => index > at && isScriptFlag(one));
      return commandsOf(line[flag + 1] ?? '').flatMap(processesOf);
    }
    const runsFile = SHELL.test(name) && !areOptions(line.slice(at + 1, at + 2));
    if (WRAPPER_WITH_OPERAND.test(name) || (at > 0 && word === '-u'))
      at += line[at + 1] === '-u' ? 0 : 1;
    else if (!(WRAPPER.test(name) || runsFile || /^\w+=/.test(word) || (at > 0 && isOption(word))))
      break;
  }
  return at >= line.length || isOption(line[at] ?? '') ? [] : [line.slice(at)];
}

/** Splits a script into its simple commands, without quotes and redirections. */
function commandsOf(script: string): Words[] {
  const commands: string[][] = [[]];
  const tokens = /(\d?[<>]+&?\s*[^\s;&|()]+)|([;&|()\n])|(?:'[^']*'|"[^"]*"|[^\s;&|()<>])+/g;
  for (const [token, redirection, separator] of script.matchAll(tokens)) {
    if (separator !== undefined) commands.push([]);
    else if (redirection === undefined && !/^(then|else|do|done|fi|[{}])$/.test(token))
      commands.at(-1)?.push(token.replace(/'([^']*)'|"([^"]*)"/g, '$1$2'));
  }
  return commands;
}
