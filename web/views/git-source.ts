import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { GitCommitJson, GitSourceJson } from '../../shared/docker/api/git.ts';
import { commitName, reviewLines, shortCommit, sourceSummary } from '../../shared/git/text.ts';
import { stackPath } from '../../shared/project/steps/release.ts';
import { sourceLevel } from '../git.ts';
import { cluster } from '../io/api.ts';
import { stackDeniedReason } from '../permissions.ts';
import { Details } from './details.ts';
import { checkField, Form } from './form.ts';
import { GitHistory } from './git-history.ts';
import { ActionButton, ageText, type ViewContext } from './parts.ts';
import { outdatedText, usePolled } from './use-polled.ts';

type Props = Readonly<{
  stack: string;
  shared: ViewContext;
  tab: string;
  show: (tab: string) => void;
  close: () => void;
}>;

/** The button and the effect of each action that only needs a confirmation. */
const ACTIONS = {
  sync: [
    'Sync',
    'Reads the branch now. This also retries a failed commit, and deploys changed values.',
  ],
  pause: ['Pause', 'New commits are not deployed. A release that has begun continues.'],
  resume: ['Resume', 'Deploys the newest commit, which replaces a manual deployment or rollback.'],
  unfollow: ['Unfollow', 'Deletes the key or token. The stack keeps running.'],
} as const;

/** The dialog of a followed branch, with its newest commit and the log of that commit. */
export function GitSource({ stack, shared: { session, confirm }, tab, show, close }: Props) {
  const path = `${stackPath(stack)}/git`;
  const polled = usePolled<GitSourceJson>(path.slice(1));
  // The form keeps the commit that the user has opened, so that a push cannot replace what they approve.
  const [reviewed, setReviewed] = useState<GitCommitJson>();
  const source = polled.last;
  const frame = { kind: 'Git', name: stack, tab, show, close };
  if (source === undefined)
    return h(Details, { ...frame, level: 'off', facts: [], problem: polled.problem, tabs: [] });
  const { Settings, Commit, Paused, AccessFailure, DeployedCommit, PublicKey } = source;
  const deniedReason = stackDeniedReason(session.caller, stack);
  const button = (action: keyof typeof ACTIONS) => {
    const [label, effect] = ACTIONS[action];
    const isDanger = action === 'unfollow';
    const run = async () => {
      await (isDanger ? cluster.remove(path).then(close) : cluster.post(`${path}/${action}`, {}));
    };
    const onClick = () =>
      confirm({ title: `${label} ${stack}`, effect: () => effect, button: label, isDanger, run });
    return h(ActionButton, { label: `${label}…`, deniedReason, isDanger, onClick });
  };
  const current = Paused === undefined ? Commit : undefined;
  const fact = (term: string, text: string | undefined) =>
    text && [h('dt', null, term), h('dd', null, text)];
  const log = deniedReason ?? (Commit?.Log.join('\n') || 'No output yet.');
  return h(Details, {
    ...frame,
    level: sourceLevel(source),
    facts: [sourceSummary(source)],
    summary: h(
      'dl',
      { class: 'facts' },
      fact(
        'Repository',
        [Settings.URL, Settings.Branch, Settings.Path].filter(Boolean).join(' · '),
      ),
      fact('Commit', Commit && `${commitName(Commit)} (${ageText(Date.parse(Commit.Since))} ago)`),
      fact('Running', DeployedCommit && shortCommit(DeployedCommit)),
      fact('Deploy key', PublicKey),
    ),
    problem:
      outdatedText(polled) ||
      (Paused === undefined && AccessFailure?.Message) ||
      current?.Message ||
      '',
    notices: current?.Questions.map(({ Text }) => Text) ?? [],
    buttons: [
      current?.State === 'waiting' &&
        h(ActionButton, {
          label: 'Approve…',
          deniedReason,
          isMain: true,
          onClick: () => setReviewed(current),
        }),
      reviewed && h(ApproveForm, { path, commit: reviewed, close: () => setReviewed(undefined) }),
      Paused === undefined ? [button('sync'), button('pause')] : button('resume'),
      button('unfollow'),
    ],
    tabs: [
      {
        name: 'log',
        label: 'Log',
        draw: () => h('pre', { class: 'git-text', 'aria-label': 'log', tabIndex: 0 }, log),
      },
      {
        name: 'earlier',
        label: 'Earlier commits',
        draw: () => h(GitHistory, { path, commits: source.Earlier ?? [], deniedReason }),
      },
    ],
  });
}

function ApproveForm({
  path,
  commit,
  close,
}: Readonly<{ path: string; commit: GitCommitJson; close: () => void }>) {
  const [choice, setChoice] = useState<'keep' | 'hide'>();
  const [allowsDowntime, setAllowsDowntime] = useState(false);
  const { Hash, Questions } = commit;
  const isDestructive = Questions.some(({ Destructive }) => Destructive);
  const submit = async () => {
    if (isDestructive && choice === undefined) throw new Error('Choose what happens to the data.');
    await cluster.post(`${path}/approve`, {
      Commit: Hash,
      Questions: Questions.map(({ Key }) => Key),
      KeepData: choice === 'keep',
      AllowDestructive: choice === 'hide',
      AllowDowntime: allowsDowntime,
    });
  };
  const option = (label: string, value: typeof choice) =>
    checkField(label, choice === value, (isOn) => setChoice(isOn ? value : undefined));
  const lines = reviewLines(commit);
  const mentions = (flag: string) => lines.some((line) => line.includes(flag));
  const warnings = choice === 'hide' ? ['The services then start without this data.'] : [];
  return h(
    Form,
    { title: `Approve commit ${shortCommit(Hash)}`, button: 'Deploy', warnings, submit, close },
    h('pre', { class: 'git-text', 'aria-label': 'plan' }, lines.join('\n')),
    mentions('--keep-data') && option('Copy the data (--keep-data)', 'keep'),
    isDestructive && option('Apply the plan as it is (--allow-destructive)', 'hide'),
    mentions('--allow-downtime') &&
      checkField('Allow downtime (--allow-downtime)', allowsDowntime, setAllowsDowntime),
  );
}
