import { parseDuration } from '../../shared/docker/duration.ts';
import { one, some, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { SCOPE_FLAGS, scopeBody, scopeText, timeText } from '../command-line/rights.ts';
import { printLine, show } from '../output/io/output.ts';

type Token = Readonly<{
  ID: string;
  Name: string;
  User: string;
  Role: string;
  Prefixes: readonly string[];
  Labels: readonly string[];
  ExpiresAt: string | null;
}>;

const create = command({
  name: 'create',
  about: 'Make a token of a user for a program, and print it this one time',
  takes: 'NAME',
  flags: {
    user: { value: 'NAME', about: 'User whose rights it has' },
    role: { value: 'ROLE', about: 'Let it do less than its user: viewer or operator' },
    ...SCOPE_FLAGS,
    expires: { value: 'DURATION', about: 'End it after this time, for example 720h' },
  },
  examples: ['shoal token create deploy --user ci --prefix shop_ --expires 720h'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a name');
    if (flags.user === undefined) throw new UsageError('use --user to say whose token it is');
    const lifeMs = flags.expires === undefined ? 0 : parseDuration(flags.expires);
    if (lifeMs === undefined || (flags.expires !== undefined && lifeMs < 1)) {
      throw new UsageError(
        `"${flags.expires}" is not a valid duration: use hours and minutes, for example 720h`,
      );
    }
    const made = await engine.post<{ Secret: string }>('/tokens/create', {
      User: flags.user,
      Name: name,
      Role: flags.role ?? '',
      ...scopeBody(flags),
      LifeMs: Math.ceil(lifeMs),
    });
    printLine(made.Secret);
  },
});

const ls = command({
  name: 'ls',
  about: 'List tokens, without their secrets',
  examples: ['shoal token ls'],
  async run({ engine, flags }) {
    const tokens = await engine.get<readonly Token[]>('/tokens');
    show(flags, tokens, {
      headings: ['ID', 'NAME', 'USER', 'ROLE', 'SCOPE', 'EXPIRES'],
      rows: tokens.map((token) => [
        token.ID,
        token.Name,
        token.User,
        token.Role || 'as its user',
        scopeText(token),
        token.ExpiresAt === null ? 'never' : timeText(token.ExpiresAt),
      ]),
    });
  },
});

const rm = command({
  name: 'rm',
  about: 'Remove tokens: who uses them is refused at once',
  takes: 'TOKEN...',
  examples: ['shoal token rm deploy'],
  async run({ engine, rest }) {
    for (const token of some(rest, 'at least one name or id of a token')) {
      await engine.remove(`/tokens/${encodeURIComponent(token)}`);
      printLine(token);
    }
  },
});

export const token: Group = {
  name: 'token',
  about: 'Manage tokens by which programs use the API',
  commands: [create, ls, rm],
};
