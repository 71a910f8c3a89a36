import { formatGoDuration } from '../../../shared/docker/duration.ts';
import { signalNumber } from '../../../shared/model/container/signal.ts';
import { type ExpandOptions, expand, expandWords, type Lookup } from './expand.ts';
import { plainList, quotedList } from './go-text.ts';
import type { Command, InstructionOf, Pair } from './instructions.ts';
import { exposedPorts } from './ports.ts';
import { dockerfileError } from './source.ts';
import { type StageState, shellOf } from './stage-state.ts';

/** Instructions that only change the image's configuration. */
export type ConfigInstruction = InstructionOf<
  | 'env'
  | 'label'
  | 'cmd'
  | 'entrypoint'
  | 'healthcheck'
  | 'expose'
  | 'volume'
  | 'shell'
  | 'user'
  | 'stopsignal'
  | 'maintainer'
>;

/** Applies an instruction to the stage and returns the text of its history entry. */
export function configure(
  state: StageState,
  instruction: ConfigInstruction,
  lookup: Lookup,
  options: ExpandOptions,
): string {
  const { config } = state;
  const filled = (text: string) => expand(text, lookup, options);
  switch (instruction.kind) {
    case 'env': {
      // All pairs in one ENV are expanded with the values from before the instruction.
      const pairs = expandedPairs(instruction.pairs, filled);
      for (const [name, value] of pairs) {
        state.env.set(name, value);
        state.variables.set(name, value);
      }
      return `ENV ${pairsText(pairs)}`;
    }
    case 'label': {
      const pairs = expandedPairs(instruction.pairs, filled);
      for (const [name, value] of pairs) state.labels.set(name, value);
      return `LABEL ${pairsText(pairs)}`;
    }
    case 'cmd':
      config.Cmd = withShell(state, instruction.command);
      state.hasCmd = true;
      return `CMD ${quotedList(config.Cmd)}`;
    case 'entrypoint':
      config.Entrypoint = withShell(state, instruction.command);
      // A CMD inherited from the base image was meant for a different entrypoint.
      if (!state.hasCmd) delete config.Cmd;
      return `ENTRYPOINT ${quotedList(config.Entrypoint)}`;
    case 'healthcheck': {
      const { test, times } = instruction;
      config.Healthcheck = { Test: test, ...times };
      return `HEALTHCHECK ${healthText(instruction)}`;
    }
    case 'expose': {
      const words = instruction.words
        .toSorted()
        .flatMap((word) => expandWords(word, lookup, options));
      const ports = words.flatMap(exposedPorts);
      for (const port of ports) state.ports.add(port);
      return `EXPOSE ${plainList(ports)}`;
    }
    case 'volume': {
      const paths = instruction.words.map(filled);
      if (paths.includes('')) throw dockerfileError('VOLUME specified can not be an empty string');
      for (const path of paths) state.volumes.add(path);
      return `VOLUME ${plainList(paths)}`;
    }
    case 'shell':
      config.Shell = [...instruction.words];
      return `SHELL ${plainList(instruction.words)}`;
    case 'user':
      config.User = filled(instruction.value);
      return `USER ${config.User}`;
    case 'stopsignal': {
      const signal = filled(instruction.value);
      if (signalNumber(signal) === undefined) throw dockerfileError(`invalid signal: ${signal}`);
      config.StopSignal = signal;
      return `STOPSIGNAL ${signal}`;
    }
    case 'maintainer':
      state.author = instruction.value;
      return `MAINTAINER ${instruction.value}`;
  }
}

function expandedPairs(
  pairs: readonly Pair[],
  filled: (text: string) => string,
): readonly (readonly [string, string])[] {
  return pairs.map(({ name, value }) => [filled(name), filled(value)]);
}

const pairsText = (pairs: readonly (readonly [string, string])[]) =>
  pairs.map(([name, value]) => `${name}=${value}`).join(' ');

export function withShell(state: StageState, command: Command): string[] {
  return command.kind === 'words' ? [...command.words] : [...shellOf(state), command.text];
}

function healthText({ test, times }: InstructionOf<'healthcheck'>): string {
  const names = ['Interval', 'Timeout', 'StartPeriod', 'StartInterval'] as const;
  const shown = names.map((name) => `${name}:${formatGoDuration(times[name] ?? 0)}`);
  return `{Test:${plainList(test)} ${shown.join(' ')} Retries:${times.Retries ?? 0}}`;
}
