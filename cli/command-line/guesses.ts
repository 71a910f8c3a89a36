// Suggests the right command for a wrong guess: a command of Docker or Compose, a synonym, or a typo.
import { isOneTypo, nearest } from '../../shared/text/nearest.ts';
import { lookUp, type NamedCommand, nextWords } from './lookup.ts';

const EDIT_THE_FILE = 'change the Compose file, and run "shoal deploy"';
const REMOVE_STACK = 'use "shoal stack rm STACK", which keeps the volumes';
const STOP = 'use "shoal scale SERVICE=0", or "shoal stack rm STACK" to remove the stack';
const START = 'use "shoal deploy", or "shoal scale SERVICE=1"';
const LIST_TASKS = 'use "shoal node ps" for the tasks of all nodes, or "shoal ps" for one host';
const FREE_SPACE = 'use "shoal node df", which shows the commands that free disk space';
const REGISTRY = '"shoal deploy" pulls and builds images, and the nodes share them';

/**
 * The advice for commands and flags that other tools have. A key is the start of a command line, and can end with a
 * flag. The key with the most words applies. A value without quotes is a command.
 */
export const GUESSES: Readonly<Record<string, string>> = {
  up: 'deploy',
  apply: 'deploy',
  down: REMOVE_STACK,
  destroy: REMOVE_STACK,
  stop: STOP,
  kill: STOP,
  start: START,
  init: 'cluster init USER@HOST',
  install: 'cluster init USER@HOST',
  build: 'image build PATH',
  images: 'image ls',
  load: 'image load FILE',
  pull: REGISTRY,
  push: REGISTRY,
  rmi: FREE_SPACE,
  prune: FREE_SPACE,
  stats: 'top',
  version: '--version',
  shell: 'exec -it SERVICE sh',
  ssh: 'exec -it SERVICE sh',
  undo: 'rollback',
  port: 'service ls',
  certificate: 'cert',
  proxy: 'route proxy',
  container: LIST_TASKS,
  'container cp': 'cp',
  'container attach': 'attach',
  'container exec': 'exec',
  'container logs': 'logs',
  'container restart': 'restart',
  'container run': 'run',
  'container stats': 'top',
  'container stop': STOP,
  'container start': START,
  task: LIST_TASKS,
  pod: LIST_TASKS,
  system: 'status',
  'system df': 'node df',
  'system events': 'events',
  'system info': 'info',
  'system prune': FREE_SPACE,
  'image prune': FREE_SPACE,
  'image rm': FREE_SPACE,
  'image pull': REGISTRY,
  'image push': REGISTRY,
  'volume prune': FREE_SPACE,
  swarm: 'cluster',
  'swarm init': 'cluster create',
  'swarm join': 'node join',
  'swarm join-token': 'cluster join-token',
  'swarm leave': 'node leave',
  'swarm unlock': 'node unlock',
  'compose config': 'stack diff',
  'compose ls': 'stack ls',
  'compose ps': 'status',
  'compose rm': REMOVE_STACK,
  'stack up': 'stack deploy',
  'stack down': REMOVE_STACK,
  'stack config': 'stack diff',
  'stack create': 'stack deploy',
  'stack update': 'stack deploy',
  'stack inspect': 'use "shoal stack services STACK" or "shoal stack history STACK"',
  'stack logs': 'logs',
  'logs --invert': 'logs --exclude PATTERN',
  'logs --invert-match': 'logs --exclude PATTERN',
  'service stop': 'service scale SERVICE=0',
  'service start': 'service scale SERVICE=1',
  'service update --force': 'service restart --recreate SERVICE',
  'service update --rollback': 'service rollback SERVICE',
  'service update --replicas': 'service scale SERVICE=REPLICAS',
  ...Object.fromEntries(
    ['env', 'label', 'mount', 'publish', 'network', 'secret', 'config', 'constraint']
      .flatMap((subject) => [`${subject}-add`, `${subject}-rm`])
      .map((flag) => [`service update --${flag}`, EDIT_THE_FILE]),
  ),
  'node update': 'use "shoal node label", "drain", "activate", "pause", "promote" or "demote"',
  'node update --availability':
    'use "shoal node drain NODE", "shoal node activate NODE" or "shoal node pause NODE"',
  'node update --label-add': 'node label NODE KEY=VALUE',
  'node update --label-rm': 'node label NODE --rm KEY',
  'node update --role': 'use "shoal node promote NODE" or "shoal node demote NODE"',
  'node cordon': 'node pause NODE',
  'node uncordon': 'node activate NODE',
  'node undrain': 'node activate NODE',
  'node reboot': 'cluster reboot NODE',
  'node upgrade': 'cluster upgrade',
  'cluster status': 'status',
  'cluster info': 'status',
  'cluster ls': 'context ls',
  'secret update': 'secret rotate NAME FILE',
  'config update': 'config rotate NAME FILE',
  'user update': 'use "shoal user role NAME ROLE" or "shoal user password NAME"',
  'route add': EDIT_THE_FILE,
  'route create': EDIT_THE_FILE,
  'rollout restart': 'service restart SERVICE',
  'rollout undo': 'service rollback SERVICE',
  'rollout status': 'service inspect SERVICE',
  'rollout history': 'stack history STACK',
};

/** Words that mean the same in a command's name. */
const SYNONYMS: readonly (readonly string[])[] = [
  ['ls', 'list', 'get'],
  ['rm', 'remove', 'delete', 'del'],
  ['inspect', 'show', 'describe'],
  ['create', 'add', 'new'],
  ['update', 'set', 'edit'],
];
const MAX_SUGGESTIONS = 4;

/** Returns the advice for one of `flags` after the command `path`, if another tool has that flag there. */
export function flagAdvice(path: string, flags: readonly string[]): string | undefined {
  return flags.map((flag) => listedAdvice(`${path} --${flag}`)).find(Boolean);
}

/** Returns the advice for `words`, which name no command. `flags` are the long names of the given flags. */
export function commandAdvice(
  words: readonly string[],
  flags: readonly string[],
  commands: readonly NamedCommand[],
): string | undefined {
  const { path, length } = lookUp(words, commands);
  const [word = '', next = ''] = words.slice(length);
  const [one, two] = [`${path} ${word}`.trim(), `${path} ${word} ${next}`.trim()];
  const listed = flagAdvice(one, flags) ?? listedAdvice(two) ?? listedAdvice(one);
  if (listed !== undefined) return listed;
  // Most commands of Compose exist without that word.
  if (path === 'compose' || (path === '' && ['docker', 'docker-compose'].includes(word))) {
    const rest = words.slice(1);
    const inner = lookUp(rest, commands);
    const advice = inner.command
      ? `use "shoal ${inner.path}"`
      : rest.length > 0 && commandAdvice(rest, flags, commands);
    if (advice) return advice;
  }
  const paths = similarPaths(path, word, next, commands);
  if (paths.length === 0) return path === '' ? adviceForTypo(word) : undefined;
  const shown = paths.slice(0, MAX_SUGGESTIONS).map((each) => `"shoal ${each}"`);
  return `did you mean ${shown.join(' or ')}?`;
}

function listedAdvice(key: string): string | undefined {
  const advice = Object.hasOwn(GUESSES, key) ? GUESSES[key] : undefined;
  return advice === undefined || advice.includes('"') ? advice : `use "shoal ${advice}"`;
}

/** Finds a misspelled or plural form of a listed guess, such as `containers`. */
function adviceForTypo(word: string): string | undefined {
  const keys = Object.keys(GUESSES).filter((key) => key.length > 3);
  return listedAdvice(keys.find((key) => isOneTypo(word, key)) ?? '');
}

/** Returns the commands or groups that the unknown `word` after the group `path` can mean, the most likely kind only. */
function similarPaths(
  path: string,
  word: string,
  next: string,
  commands: readonly NamedCommand[],
): string[] {
  const paths = commands.map((one) => one.path);
  const meanings = synonymsOf(word);
  const after = (group: string, typed: string) => {
    const found = similarWord(typed, nextWords(group, commands));
    return found && `${group} ${found}`.trim();
  };
  // The verb comes first, as in `list nodes`.
  const noun = path === '' ? after('', next) : undefined;
  const swapped = paths.filter((one) => meanings.some((verb) => one === `${noun} ${verb}`));
  if (swapped.length > 0) return swapped;
  // The group is missing or incomplete, as in `drain` and `alert add`.
  const deeper = paths.filter(
    (one) =>
      (path === '' || one.startsWith(`${path} `)) &&
      meanings.some((verb) => one.endsWith(` ${verb}`)),
  );
  const isSynonym = nextWords(path, commands).some((known) => meanings.includes(known));
  if (deeper.length > 0 && !isSynonym) return deeper;
  const corrected = after(path, word);
  if (!corrected) return [];
  const isPlural = next === '' && word === `${corrected}s`;
  return [after(corrected, isPlural ? 'ls' : next) ?? corrected];
}

function synonymsOf(word: string): readonly string[] {
  return SYNONYMS.find((words) => words.includes(word)) ?? [word];
}

/** Returns the word in `known` that is a synonym of `word`, or that `word` misspells. */
export function similarWord(word: string, known: readonly string[]): string | undefined {
  if (word === '') return undefined;
  return (
    known.find((one) => one === word) ??
    known.find((one) => synonymsOf(word).includes(one)) ??
    known.find((one) => word.length > 1 && isOneTypo(word, one)) ??
    nearest(word, known)
  );
}
