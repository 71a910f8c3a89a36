import { h } from 'preact';
import type { GitCommitJson, GitSourceJson } from '../../shared/docker/api/git.ts';
import { commitName, earlierResult } from '../../shared/git/text.ts';
import { field } from './dialog.ts';
import { useField } from './form.ts';
import { usePolled } from './use-polled.ts';

type Props = Readonly<{
  /** The API path of the followed branch. */
  path: string;
  commits: readonly GitCommitJson[];
  /** Why the user cannot read the logs. */
  deniedReason: string | undefined;
}>;

/** Shows the log of one of the commits before the newest one. */
export function GitHistory({ path, commits, deniedReason }: Props) {
  const choice = useField();
  const hash = (commits.find(({ Hash }) => Hash === choice.value) ?? commits[0])?.Hash;
  const { last, problem } = usePolled<GitSourceJson>(hash && `${path.slice(1)}?commit=${hash}`);
  if (hash === undefined) return h('p', { class: 'quiet' }, 'No earlier commit has a log.');
  const { Log = [], Message = '' } = last?.Earlier?.find(({ Hash }) => Hash === hash) ?? {};
  const options = commits.map((one) =>
    h('option', { key: one.Hash, value: one.Hash }, `${commitName(one)} (${earlierResult(one)})`),
  );
  const text = problem || [deniedReason ?? Log.join('\n'), Message].join('\n').trim();
  return h(
    'div',
    null,
    field('Commit', h('select', { ...choice, value: hash }, options)),
    h('pre', { class: 'git-text', 'aria-label': 'log', tabIndex: 0 }, text),
  );
}
