import type { ContainerSpecJson } from '../../docker/api/service-spec.ts';
import { PRE_STOP_LABEL } from '../../labels/names.ts';
import type { Meaning } from './meaning.ts';
import type { Entry } from './reader.ts';

/** Reads `entrypoint` and `command`. */
export function readCommand(
  service: Entry,
  meaning: Meaning,
): Pick<ContainerSpecJson, 'Command' | 'Args'> {
  const command = service.at('command');
  // A spec cannot clear the image's entrypoint, but it can replace the entrypoint with the command.
  if (meaning !== 'swarm' && clearsEntrypoint(service))
    return command.as('Command', (entry) => entry.command);
  return {
    ...service.at('entrypoint').as('Command', (entry) => entry.command),
    ...command.as('Args', (entry) => entry.command),
  };
}

/** Reports whether `entrypoint` is `""`, `[]` or `[""]`. */
export function clearsEntrypoint(service: Entry): boolean {
  const entrypoint = service.at('entrypoint');
  return entrypoint.isGiven && entrypoint.command.length <= 1 && !entrypoint.command[0];
}

/** Converts `environment` to a list. A name without a value unsets the image's variable. */
export function readEnvironment({ pairs }: Entry, meaning: Meaning): readonly string[] {
  return [...new Map(pairs)].map(([key, value]) =>
    value === undefined ? key : `${key}=${variableValue(value, meaning)}`,
  );
}

/** Matches a template that uses the fields of a task, or that already escapes its braces. */
const TASK_TEMPLATE = /\{\{[^{}]*(\.(Service|Node|Task)\b|["`]\{\{)/;

/**
 * Returns the value of an environment variable for the spec. Nodes expand values as Go templates, so braces that are
 * meant for the application are escaped.
 */
function variableValue(value: string, meaning: Meaning): string {
  const isLiteral = meaning !== 'swarm' && !TASK_TEMPLATE.test(value);
  return isLiteral ? value.replaceAll('{{', '{{"{{"}}') : value;
}

/** Converts `pre_stop` to the label that holds one command. Several hooks become one shell command. */
export function preStopLabels(service: Entry, meaning: Meaning): Readonly<Record<string, string>> {
  const hooks = service.at('pre_stop');
  if (meaning === 'swarm' || !hooks.isGiven || hooks.list.length === 0) return {};
  const [only, ...others] = hooks.list;
  const isPlain = (hook: Entry) =>
    !hook.at('working_dir').isGiven && variablesOf(hook).length === 0;
  const command =
    only !== undefined && others.length === 0 && isPlain(only)
      ? only.at('command').command
      : ['/bin/sh', '-c', hooks.list.map(shellLine).join(' && ')];
  return { [PRE_STOP_LABEL]: JSON.stringify(command) };
}

function shellLine(hook: Entry): string {
  const directory = hook.at('working_dir');
  const parts = [
    ...(directory.isGiven ? [`cd ${quoted(directory.text)}`] : []),
    ...variablesOf(hook).map((pair) => `export ${quoted(pair)}`),
    `exec ${hook.at('command').command.map(quoted).join(' ')}`,
  ];
  return `(${parts.join(' && ')})`;
}

function variablesOf(hook: Entry): string[] {
  const environment = hook.at('environment');
  return (environment.isGiven ? environment.pairs : []).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${value}`,
  );
}

const quoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;
