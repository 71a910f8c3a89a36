// Recognizes the commands that start a service's server, however they are spelled.

import { sameValue } from '../equal.ts';
import { type Database, databaseOfImage, databaseOfProcess } from './databases.ts';
import { isQuery, isWellKnown } from './server-queries.ts';

type Words = readonly string[];

/** The entrypoint and the arguments of a container. An empty list stands for the image's. */
export type Invocation = Readonly<{ command: Words; args: Words; image?: string }>;

const SHELL = /^(a|ba|da|k|z)?sh$/;
/** Programs whose first argument that is not an option names the real program, even as the value of an option. */
const INTERPRETER = /^(python[\d.]*|node|bun|deno|ruby|perl|php|java|dotnet)$/;
/** Programs that run their arguments as a command. */
const WRAPPER =
  /^(exec|command|time|env|nohup|(io)?nice|numactl|stdbuf|setsid|setpriv|sudo|tini|dumb-init|busybox|.*entrypoint.*)$/;
/** Wrappers with one argument before the command, such as a user or a duration. */
const WRAPPER_WITH_OPERAND = /^(gosu|su-exec|su|runuser|timeout|chroot|taskset)$/;
/** The options of wrappers that have a value, such as a user or a shell. */
const WRAPPER_OPTIONS: Readonly<Record<string, RegExp>> = {
  env: /^(-[uC]|--unset|--chdir)$/,
  nice: /^(-n|--adjustment)$/,
  ionice: /^(-[cn]|--class(data)?)$/,
  numactl: /^(-[imNCp]|--(interleave|membind|cpunodebind|physcpubind|preferred))$/,
  setpriv: /^--(re?[ug]id|groups|(inh|ambient)-caps|bounding-set)$/,
  stdbuf: /^-[ioe]$/,
  time: /^-[fo]$/,
  sudo: /^(-[A-Za-z]*[ug]|--user|--group)$/,
  su: /^(-[sgG]|--shell|--group)$/,
  runuser: /^(-[usgG]|--user|--shell|--group)$/,
  timeout: /^(-[sk]|--signal|--kill-after)$/,
};
/** Entrypoints that never run their arguments, which can be the name of a server, as in `psql postgres`. */
const TOOL =
  /^(psql|pg_(dump|dumpall|restore|isready)|(create|drop|vacuum|reindex)db|mysql(dump)?|mariadb(-dump)?|mongo(sh)?|(redis|valkey)-cli|cat|echo|file|getent|grep|id|ldd|ls|stat|which)$/;
/** Programs that only keep a container running. */
const IDLE = /^(wait|tail|cat)$/;
/** The words of a shell that precede or follow a command. */
const KEYWORD = /^(if|elif|then|else|fi|while|until|do|done|[!{}])$/;
const SUBCOMMAND = /^[a-z][a-z:_-]*$/;

/** Returns the database whose server a command line starts. */
export function databaseOfCommand(invocation: Invocation): Database | undefined {
  return signaturesOf(invocation).flatMap((one) => databaseOfProcess(one) ?? [])[0];
}

/** Reports whether a container starts the server of a well-known database. `database` is the one that its image contains. */
export function startsDatabase(
  container: Invocation & Readonly<{ image: string }>,
  database = databaseOfImage(container.image),
): boolean {
  const { image, args } = container;
  if (databaseOfCommand(container)) return true;
  const server = database?.server;
  if (server === undefined || processesOf(container.command).length > 0) return false;
  return (areOptions(args) || /\.conf$/.test(args[0] ?? '')) && !isQuery(server, args, image);
}

/**
 * Compares a command with that of a replica of the same image. Returns `same` if it starts the replica's main process,
 * and `options` if it only passes options to the replica's entrypoint, which usually passes them on to that process.
 */
export function likenessOf(own: Invocation, replica: Invocation): 'same' | 'options' | 'other' {
  const signatures = signaturesOf(own);
  const mains = linesOf(replica).map((line) => mainOf(processesOf(line)));
  // Options with which the replica keeps running are no query.
  const exact = linesOf(own).flatMap(processesOf);
  const isRun = (process: Words) =>
    signatures.includes(signatureOf(process)) || exact.some((one) => sameValue(one, process));
  const isStarted = (main: Words[]) => main.length > 0 && main.every(isRun);
  if (mains.some(isStarted)) return 'same';
  const [entrypoint = '', usual] = [own, replica].map(({ command }) =>
    processesOf(command).map(signatureOf).join(),
  );
  if (entrypoint !== usual || !areOptions(own.args)) return 'other';
  const [process] = [own.command, replica.args].flatMap((line) => processesOf(line).slice(-1));
  const program = process
    ? programOf(process[0])
    : (databaseOfImage(own.image ?? '')?.server ?? '');
  const options = [...(entrypoint === '' ? [] : (process?.slice(1) ?? [])), ...own.args];
  if (SHELL.test(entrypoint) || isQuery(program, options, own.image)) return 'other';
  if (own.args.length === 0) return isOnlyIdle(own) ? 'other' : 'same';
  if (databaseOfProcess(program)) return 'options';
  // In `--config a migrate`, the options precede another subcommand.
  const [operand = ''] = operandsOf(program, own.args);
  const isOther =
    SUBCOMMAND.test(operand) && ![...replica.command, ...replica.args].includes(operand);
  return isOther ? 'other' : 'options';
}

/**
 * Reports whether a container runs other programs than its image does by default, as a worker with the image of a web
 * server does. `usual` has the image's entrypoint and command.
 */
export function runsOtherProgram(own: Invocation, usual: Invocation): boolean {
  const keepsEntrypoint = own.command.length === 0;
  // Options configure the image's server, and so do all arguments if the image has no command of its own.
  if (keepsEntrypoint && (areOptions(own.args) || areOptions(usual.args))) return false;
  if (startsDatabase({ image: '', ...own })) return false;
  return likenessOf(keepsEntrypoint ? { ...own, command: usual.command } : own, usual) === 'other';
}

const isOption = (word: string) => word.startsWith('-');
const isScriptFlag = (word: string) => /^-[a-z]*c$/.test(word);
const areOptions = ([first]: Words) => first === undefined || isOption(first);
const programOf = (word = '') => word.slice(word.lastIndexOf('/') + 1);

/** Reports whether a process only waits, as a shell or an interpreter without a script does. */
function isIdle([program, ...rest]: Words): boolean {
  const name = programOf(program);
  const isInteractive = SHELL.test(name) || INTERPRETER.test(name);
  return IDLE.test(name) || (isInteractive && rest.every((word) => /^-[il]+$/.test(word)));
}

function isOnlyIdle({ command }: Invocation): boolean {
  const processes = processesOf(command);
  return processes.length > 0 && processes.every(isIdle);
}

/** A script usually prepares the server's start, so only its last process counts, with those that then wait for it. */
function mainOf(processes: readonly Words[]): Words[] {
  const last = processes.findLastIndex((process) => !isIdle(process));
  return last < 0 ? [] : processes.slice(last);
}

/** An entrypoint can run its arguments as a command, so those are a command line of their own. */
function linesOf({ command, args }: Invocation): Words[] {
  const isScript = command.some((word) => SHELL.test(programOf(word)));
  const isOneLine = command.length === 0 || isScript || TOOL.test(programOf(command[0]));
  return isOneLine ? [[...command, ...args]] : [[...command, ...args], args];
}

/** Returns the signatures of the processes that can be servers. */
function signaturesOf(invocation: Invocation): string[] {
  const lines = linesOf(invocation);
  const exits = ([program, ...args]: Words) => isQuery(programOf(program), args, invocation.image);
  // In `/start nginx -t`, the entrypoint runs the well-known program, so the options are not its own.
  const [, passed = []] = lines;
  if (isWellKnown(programOf(passed[0])) && exits(passed)) return [];
  return lines
    .flatMap(processesOf)
    .filter((process) => !exits(process))
    .map(signatureOf);
}

/** Returns the program and its operands. Options and their values are omitted, because they only configure the process. */
function signatureOf([program, ...rest]: Words): string {
  const name = programOf(program);
  // In `pg_ctl -w start`, the action follows an option without a value.
  const words = name === 'pg_ctl' ? rest : operandsOf(name, rest);
  return [name, ...words.map((word) => word.replace(/^\.\//, ''))].join(' ');
}

function operandsOf(program: string, args: Words): string[] {
  const script = INTERPRETER.test(program) ? args.findIndex((word) => !isOption(word)) : -1;
  const isValue = (at: number) => /^-[^=]*$/.test(args[at - 1] ?? '');
  return args.filter((word, at) => at === script || !(isOption(word) || isValue(at)));
}

/** Returns the processes that a command line starts, without wrappers and with the commands of a shell's `-c`. */
function processesOf(line: Words): Words[] {
  const lastFlag = line.slice(0, -1).findLastIndex(isScriptFlag);
  let wrapper = '';
  let awaitsOperand = false;
  for (let at = 0; at < line.length; at++) {
    const word = line[at] ?? '';
    const name = programOf(word);
    if (at < lastFlag && (SHELL.test(name) || name === 'su' || name === 'runuser')) {
      const flag = line.findIndex((one, index) => index > at && isScriptFlag(one));
      const script = line[line[flag + 1] === '--' ? flag + 2 : flag + 1];
      return commandsOf(script ?? '').flatMap(processesOf);
    }
    const runsFile = SHELL.test(name) && !areOptions(line.slice(at + 1, at + 2));
    if (isOption(word)) {
      if (at === 0) return [];
      // `command -v` only looks its operands up.
      if (wrapper === 'command' && /v/i.test(word)) return [['command', ...line.slice(at)]];
      if (word === '-u' || WRAPPER_OPTIONS[wrapper]?.test(word)) at++;
      if (word === '-u' || word === '--user') awaitsOperand = false;
    } else if (awaitsOperand) awaitsOperand = false;
    else if (WRAPPER_WITH_OPERAND.test(name) || WRAPPER.test(name) || runsFile) {
      wrapper = name;
      awaitsOperand = WRAPPER_WITH_OPERAND.test(name);
    } else if (!/^\w+=/.test(word)) return [line.slice(at)];
  }
  // Without a command, these wrappers print the variables or start a shell.
  if (line.length === 1 && wrapper === 'env') return [line];
  return wrapper === 'su' ? [['sh']] : [];
}

/** Splits a script into its simple commands, without quotes, comments and redirections. */
function commandsOf(script: string): Words[] {
  const commands: string[][] = [[]];
  const tokens = /(#.*|\d?[<>]+&?\s*[^\s;&|()]+)|([;&|()\n])|(?:'[^']*'|"[^"]*"|[^\s;&|()<>])+/g;
  for (const [token, ignored, separator] of script.matchAll(tokens)) {
    if (separator !== undefined) commands.push([]);
    else if (ignored === undefined && !KEYWORD.test(token))
      commands.at(-1)?.push(token.replace(/'([^']*)'|"([^"]*)"/g, '$1$2'));
  }
  return commands;
}
