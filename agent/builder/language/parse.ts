import { parseDuration } from '../../../shared/docker/duration.ts';
import { msToNs } from '../../../shared/docker/units.ts';
import { didYouMean, readFlags } from './flags.ts';
import { type Heredoc, heredocWord } from './heredocs.ts';
import type { Command, HealthTimes, Instruction, InstructionBody, Pair } from './instructions.ts';
import type { InstructionText } from './lines.ts';
import { atLines, dockerfileError, parseErrorAt, type SourceText } from './source.ts';
import { isBlank, jsonWords, type SplitInstruction, splitInstruction } from './split.ts';

type Parts = SplitInstruction & Readonly<{ escapeChar: string; heredocs: readonly Heredoc[] }>;

/** The argument parser for each instruction keyword. Errors use Docker's wording. */
const PARSERS: Readonly<Record<string, (parts: Parts) => InstructionBody>> = {
  ADD: add,
  ARG: arg,
  CMD: (parts) => ({ kind: 'cmd', command: plainCommand(parts) }),
  COPY: copy,
  ENTRYPOINT: (parts) => ({ kind: 'entrypoint', command: plainCommand(parts) }),
  ENV: (parts) => pairs('env', parts),
  EXPOSE: (parts) => ({ kind: 'expose', words: atLeastOne(parts, blankSeparated(parts.rest)) }),
  FROM: parseFrom,
  HEALTHCHECK: healthcheck,
  LABEL: (parts) => pairs('label', parts),
  MAINTAINER: (parts) => ({ kind: 'maintainer', value: exactlyOne(parts) }),
  ONBUILD: onbuild,
  RUN: run,
  SHELL: shell,
  STOPSIGNAL: (parts) => ({ kind: 'stopsignal', value: exactlyOne(parts) }),
  USER: (parts) => ({ kind: 'user', value: exactlyOne(parts) }),
  VOLUME: volume,
  WORKDIR: (parts) => ({ kind: 'workdir', value: exactlyOne(parts) }),
};

/** Parses one instruction. Throws BuildError. */
export function parseInstruction(
  source: SourceText,
  { text, heredocs, comments, firstLine, lastLine }: InstructionText,
  escapeChar: string,
): Instruction {
  return atLines(
    source,
    { firstLine, lastLine },
    () => {
      const parts = splitInstruction(text, escapeChar);
      const name = parts.word.toUpperCase();
      const parser = Object.hasOwn(PARSERS, name) ? PARSERS[name] : undefined;
      if (parser === undefined) {
        const hint = didYouMean(name, Object.keys(PARSERS));
        throw dockerfileError(`unknown instruction: ${parts.word}${hint}`);
      }
      const body = parser({ ...parts, escapeChar, heredocs });
      return { ...body, word: parts.word, text, comments, firstLine, lastLine };
    },
    parseErrorAt(firstLine),
  );
}

function parseFrom({ flags, rest }: Parts): InstructionBody {
  const [image = '', as = '', name = '', ...more] = blankSeparated(rest);
  const isNamed = as.toLowerCase() === 'as' && name !== '' && more.length === 0;
  if (image === '' || (as !== '' && !isNamed)) {
    throw dockerfileError('FROM requires either one or three arguments');
  }
  if (isNamed && !/^[a-z][a-z0-9_.-]*$/i.test(name)) {
    throw dockerfileError(
      `invalid name for build stage: "${name}", name can't start with a number or contain symbols`,
    );
  }
  const { platform } = readFlags(flags, { platform: 'text' });
  return { kind: 'from', image, platform, name: name.toLowerCase() };
}

function arg(parts: Parts): InstructionBody {
  const words = atLeastOne(parts, quotedWords(parts.rest, parts.escapeChar));
  const args = words.map((word) => {
    const equals = word.indexOf('=');
    if (equals === 0) throw dockerfileError('ARG names can not be blank');
    return equals < 0
      ? { name: word, value: undefined }
      : { name: word.slice(0, equals), value: word.slice(equals + 1) };
  });
  return { kind: 'arg', args };
}

function pairs(kind: 'env' | 'label', parts: Parts): InstructionBody {
  readFlags(parts.flags, {});
  const word = kind.toUpperCase();
  const words = atLeastOne(parts, quotedWords(parts.rest, parts.escapeChar));
  if (words[0]?.includes('=') !== true) {
    const [, name = '', value = ''] = /^(\S+)\s+(\S[\s\S]*)$/.exec(parts.rest) ?? [];
    if (name === '') throw dockerfileError(`${word} must have two arguments`);
    return { kind, pairs: [{ name, value }], isOldForm: true };
  }
  const found = words.map((pair): Pair => {
    const equals = pair.indexOf('=');
    if (equals < 0) {
      throw dockerfileError(
        `Syntax error - can't find = in ${JSON.stringify(pair)}. Must be of the form: name=value`,
      );
    }
    if (equals === 0) throw dockerfileError(`${word} names can not be blank`);
    return { name: pair.slice(0, equals), value: pair.slice(equals + 1) };
  });
  return { kind, pairs: found, isOldForm: false };
}

function run({ flags, rest, heredocs }: Parts): InstructionBody {
  const { mount, network, security } = readFlags(flags, {
    mount: 'list',
    network: 'text',
    security: 'text',
  });
  if (network !== undefined && !['default', 'none', 'host'].includes(network)) {
    throw dockerfileError(`invalid network mode "${network}"`);
  }
  if (security !== undefined && !['sandbox', 'insecure'].includes(security)) {
    throw dockerfileError(`security "${security}" is not valid`);
  }
  if (rest === '') throw dockerfileError('RUN requires at least one argument');
  return {
    kind: 'run',
    command: commandOf(rest),
    heredocs,
    mounts: mount,
    network: network ?? '',
    isPrivileged: security === 'insecure',
  };
}

const COPY_FLAGS = { chown: 'text', chmod: 'text', link: 'switch', exclude: 'list' } as const;

function copy(parts: Parts): InstructionBody {
  const flags = readFlags(parts.flags, { ...COPY_FLAGS, from: 'text', parents: 'switch' });
  return {
    kind: 'copy',
    isAdd: false,
    ...sourcesAndTarget('COPY', parts),
    flags: copyFlags(flags),
    from: flags.from ?? '',
    keepParents: flags.parents === true,
    checksum: '',
    unpack: undefined,
    keepGitDir: undefined,
  };
}

function add(parts: Parts): InstructionBody {
  const flags = readFlags(parts.flags, {
    ...COPY_FLAGS,
    checksum: 'text',
    unpack: 'switch',
    'keep-git-dir': 'switch',
  });
  return {
    kind: 'copy',
    isAdd: true,
    ...sourcesAndTarget('ADD', parts),
    flags: copyFlags(flags),
    from: '',
    keepParents: false,
    checksum: flags.checksum ?? '',
    unpack: flags.unpack,
    keepGitDir: flags['keep-git-dir'],
  };
}

function copyFlags(flags: {
  chown: string | undefined;
  chmod: string | undefined;
  link: boolean | undefined;
  exclude: readonly string[];
}) {
  return {
    owner: flags.chown ?? '',
    mode: flags.chmod ?? '',
    isLinked: flags.link === true,
    exclude: flags.exclude,
  };
}

function sourcesAndTarget(name: string, { rest, heredocs }: Parts) {
  const words = jsonWords(rest) ?? blankSeparated(rest);
  const target = words.at(-1);
  if (target === undefined || words.length < 2) {
    throw dockerfileError(
      `${name} requires at least two arguments, but only one was provided. Destination could not be determined`,
    );
  }
  if (heredocs.length > 0 && heredocWord(target) !== undefined) {
    throw dockerfileError(`${name} cannot accept a heredoc as a destination`);
  }
  const sources: string[] = [];
  const texts: Heredoc[] = [];
  for (const word of words.slice(0, -1)) {
    const name = heredocWord(word)?.name;
    const heredoc = heredocs.find((each) => each.name === name);
    if (heredoc === undefined) sources.push(word);
    else texts.push(heredoc);
  }
  return { sources, texts, target };
}

function plainCommand({ flags, rest }: Parts): Command {
  readFlags(flags, {});
  return commandOf(rest);
}

function commandOf(text: string): Command {
  const words = jsonWords(text);
  return words === undefined ? { kind: 'shell', text } : { kind: 'words', words };
}

const TIMES = {
  interval: 'Interval',
  timeout: 'Timeout',
  'start-period': 'StartPeriod',
  'start-interval': 'StartInterval',
} as const;

function healthcheck(parts: Parts): InstructionBody {
  const [, word = '', rest = ''] = /^(\S+)\s*([\s\S]*)$/.exec(parts.rest) ?? [];
  if (word === '') throw dockerfileError('HEALTHCHECK requires at least one argument');
  const kind = word.toUpperCase();
  if (kind === 'NONE') {
    if (rest !== '') throw dockerfileError('HEALTHCHECK NONE takes no arguments');
    return { kind: 'healthcheck', test: ['NONE'], times: {} };
  }
  const times = healthTimes(parts.flags);
  if (kind !== 'CMD') throw dockerfileError(`Unknown type "${kind}" in HEALTHCHECK (try CMD)`);
  const command = commandOf(rest);
  const words = command.kind === 'words' ? command.words : [command.text].filter(Boolean);
  if (words.length === 0) throw dockerfileError('Missing command after HEALTHCHECK CMD');
  const test = [command.kind === 'words' ? 'CMD' : 'CMD-SHELL', ...words];
  return { kind: 'healthcheck', test, times };
}

function healthTimes(given: readonly string[]): HealthTimes {
  const { retries, ...flags } = readFlags(given, {
    interval: 'text',
    timeout: 'text',
    'start-period': 'text',
    'start-interval': 'text',
    retries: 'text',
  });
  const times: { -readonly [Name in keyof HealthTimes]: HealthTimes[Name] } = {};
  for (const [flag, name] of Object.entries(TIMES)) {
    const value = flags[flag as keyof typeof TIMES];
    if (value === undefined || value === '') continue;
    const ms = parseDuration(value);
    if (ms === undefined)
      throw dockerfileError(
        `time: invalid duration "${value}" for --${flag}: use a unit, as in 30s`,
      );
    if (ms > 0 && ms < 1) throw dockerfileError(`Interval "${flag}" cannot be less than 1ms`);
    if (ms > 0) times[name] = msToNs(ms);
  }
  if (retries !== undefined && retries !== '') {
    if (/^-\d+$/.test(retries)) throw dockerfileError(`--retries cannot be negative (${retries})`);
    if (!/^\d{1,9}$/.test(retries))
      throw dockerfileError(`invalid --retries "${retries}": use a number`);
    if (Number(retries) > 0) times.Retries = Number(retries);
  }
  return times;
}

function onbuild({ flags, rest, heredocs }: Parts): InstructionBody {
  readFlags(flags, {});
  if (rest === '') throw dockerfileError('ONBUILD requires at least one argument');
  const [first = ''] = rest.toUpperCase().split(/\s/, 1);
  if (first === 'ONBUILD') {
    throw dockerfileError("Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed");
  }
  if (first === 'FROM' || first === 'MAINTAINER') {
    throw dockerfileError(`${first} isn't allowed as an ONBUILD trigger`);
  }
  const texts = heredocs.map(({ name, content }) => `\n${content}${name}`);
  return { kind: 'onbuild', trigger: rest + texts.join('') };
}

function shell(parts: Parts): InstructionBody {
  readFlags(parts.flags, {});
  const words = jsonWords(parts.rest);
  if (parts.rest !== '' && words === undefined) {
    throw dockerfileError(`SHELL requires the arguments to be in JSON form`);
  }
  return { kind: 'shell', words: atLeastOne(parts, words ?? []) };
}

function volume(parts: Parts): InstructionBody {
  const words = jsonWords(parts.rest) ?? blankSeparated(parts.rest);
  const paths = atLeastOne(parts, words).map((path) => path.trim());
  if (paths.includes('')) throw dockerfileError('VOLUME specified can not be an empty string');
  return { kind: 'volume', words: paths };
}

function exactlyOne({ word, flags, rest }: Parts): string {
  if (rest === '') throw dockerfileError(`${word.toUpperCase()} requires exactly one argument`);
  readFlags(flags, {});
  return rest;
}

function atLeastOne<Word>({ word, flags }: Parts, words: readonly Word[]): readonly Word[] {
  if (words.length === 0)
    throw dockerfileError(`${word.toUpperCase()} requires at least one argument`);
  if (word.toUpperCase() !== 'ARG') readFlags(flags, {});
  return words;
}

const blankSeparated = (text: string) => text.split(/\s+/).filter((word) => word !== '');

/** Splits text at unquoted whitespace. Quotes and escapes are kept, because variable expansion removes them later. */
function quotedWords(text: string, escapeChar: string): string[] {
  const words: string[] = [];
  let word = '';
  let quote = '';
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at);
    if (char === escapeChar && quote !== "'") {
      // An escape character at the end of the text is dropped.
      if (at + 1 < text.length) word += char + text.charAt(++at);
    } else if (quote === '' && isBlank(char)) {
      if (word !== '') words.push(word);
      word = '';
    } else {
      if (char === quote) quote = '';
      else if (quote === '' && (char === '"' || char === "'")) quote = char;
      word += char;
    }
  }
  if (word !== '') words.push(word);
  return words;
}
