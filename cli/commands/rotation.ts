import { UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { parseTimeoutMs, TIMEOUT_FLAG } from '../command-line/timeout-flag.ts';
import { readPayload } from '../files/io/input-file.ts';
import { interruptible } from '../follow/io/interruptible.ts';
import type { FileKind } from '../stack/file-versions.ts';
import { rotate } from '../stack/rotate.ts';

function rotation(kind: FileKind, example: string): Group {
  return {
    name: kind,
    about: `Rotate ${kind}s`,
    commands: [
      command({
        name: 'rotate',
        about: `Replace the content of a ${kind} with a file, and update the services that use it`,
        takes: 'NAME FILE',
        flags: TIMEOUT_FLAG,
        waits: true,
        examples: [example],
        async run({ engine, flags, rest }) {
          const [name, file, ...more] = rest;
          if (name === undefined || file === undefined || more.length > 0) {
            throw new UsageError(
              'this command requires exactly two arguments: a name and a file ("-" for standard input)',
            );
          }
          const data = await readPayload(file);
          const options = { withinMs: parseTimeoutMs(flags.timeout) };
          await interruptible(engine, (signal) =>
            rotate(engine, kind, name, data, { ...options, signal }),
          );
        },
      }),
    ],
  };
}

export const secret = rotation('secret', 'shoal secret rotate db-password password.txt');
export const config = rotation('config', 'shoal config rotate site nginx.conf');
