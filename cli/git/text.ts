// Formats the state of a followed branch.

import type { GitCommitJson, GitSourceJson } from '../../shared/docker/api/git.ts';
import { humanDuration } from '../../shared/docker/duration.ts';
import {
  commitName,
  earlierResult,
  reviewLines,
  shortCommit,
  sourceSummary,
} from '../../shared/git/text.ts';
import { printable } from '../../shared/text/text.ts';
import { table } from '../terminal/table.ts';

/** Formats `git status` for one stack. */
export function sourceText(source: GitSourceJson, nowMs: number): string {
  const { Stack, Settings, Commit, DeployedCommit, AccessFailure, PublicKey } = source;
  const ago = (time: string) => `${humanDuration(nowMs - Date.parse(time)).toLowerCase()} ago`;
  const release = Commit?.Release ? `, release ${Commit.Release}` : '';
  const fields = [
    ['Stack', Stack],
    [
      'Repository',
      `${Settings.URL}, branch ${Settings.Branch}${Settings.Path ? `, directory ${Settings.Path}` : ''}`,
    ],
    ['State', sourceSummary(source)],
    ['Commit', Commit && `${commitName(Commit)} (${ago(Commit.Since)}${release})`],
    ['Running', DeployedCommit !== Commit?.Hash && DeployedCommit && shortCommit(DeployedCommit)],
    ['Host access', Settings.UseHosts && 'yes'],
    ['Public key', PublicKey],
  ].flatMap(([name, value]) => (value ? `${`${name}:`.padEnd(13)}${value}` : []));
  const failure =
    AccessFailure &&
    `Cannot read the branch (first failure ${ago(AccessFailure.Since)}): ${AccessFailure.Message}`;
  const details = source.Paused
    ? [
        `To deploy the newest commit and follow the branch again, run "shoal git resume --stack ${Stack}".`,
      ]
    : [...(failure ? [failure] : []), ...(Commit ? commitLines(Stack, Commit) : [])];
  const text = asText([...fields, ...(details.length > 0 ? ['', ...details] : [])]);
  const earlier = (source.Earlier ?? []).map((one) =>
    [shortCommit(one.Hash), earlierResult(one), ago(one.Since), one.Subject].map(printable),
  );
  if (earlier.length === 0) return text;
  return `${text}\n${table(['EARLIER COMMIT', 'RESULT', 'WHEN', 'SUBJECT'], earlier)}`;
}

export function sourcesText(sources: readonly GitSourceJson[]): string {
  const rows = sources.map((one) =>
    [one.Stack, one.Settings.URL, one.Settings.Branch, sourceSummary(one)].map(printable),
  );
  return table(['STACK', 'REPOSITORY', 'BRANCH', 'STATE'], rows);
}

/** Explains a commit that is not deployed, and names the next step. */
export function commitLines(stack: string, commit: GitCommitJson): string[] {
  const { State, Message, Hash } = commit;
  const approve = `shoal git approve --stack ${stack} ${shortCommit(Hash)}`;
  if (State === 'waiting')
    return [...reviewLines(commit), `To deploy this commit, run "${approve}".`];
  if (State === 'retrying') return [Message, 'The cluster keeps trying.'];
  if (State !== 'failed') return Message === '' ? [] : [Message];
  const remedies: [RegExp, string][] = [
    [
      /--(keep-file|overwrite-file|allow-downtime|allow-shared-volumes)/,
      `To pass a flag to this deployment, add it to "${approve}".`,
    ],
    [
      /variable \S+ is not set/,
      `To store a variable in the cluster, run "shoal env set --stack ${stack} NAME".`,
    ],
    [
      /\/shoal-git\/\S+( does not exist|: no such file)/,
      `To store an env file, a secret or a config that Git does not track, run "shoal env import --stack ${stack} FILE" in your clone.`,
    ],
    [
      /^the commit has no directory|^no Compose file found/,
      `To select the project's directory, run "shoal git follow --stack ${stack} --path PATH".`,
    ],
  ];
  const advice = remedies.flatMap(([pattern, text]) => (pattern.test(Message) ? text : []));
  const next = `See "shoal git logs --stack ${stack}". Push a fix, or try again with "shoal git sync --stack ${stack}".`;
  return [Message, ...advice, next];
}

/** Returns lines that are safe for a terminal. Of a progress line that overwrites itself, only the last version remains. */
export function asText(lines: readonly string[]): string {
  return lines
    .flatMap((line) => line.split('\n'))
    .map((line) => line.split('\r').findLast((part) => part !== '') ?? '')
    .map((line) => `${line.split('\t').map(printable).join('\t')}\n`)
    .join('');
}

/** Returns the lines of a log that an earlier copy lacks. Both are the end of the whole output. */
export function newLines(
  earlier: readonly string[],
  current: readonly string[],
): readonly string[] {
  for (let count = Math.min(earlier.length, current.length); count > 0; count--) {
    const start = earlier.length - count;
    if (current.slice(0, count).every((line, index) => line === earlier[start + index]))
      return current.slice(count);
  }
  return current;
}
