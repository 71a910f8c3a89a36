import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { GitSourceJson, HostKeyJson } from '../../shared/docker/api/git.ts';
import { parseGitAddress, repositoryName } from '../../shared/git/address.ts';
import { environmentOfBranch, isRepointed } from '../../shared/git/environments.ts';
import { HOSTS_WARNING } from '../../shared/git/text.ts';
import { stackPath } from '../../shared/project/steps/release.ts';
import { cluster } from '../io/api.ts';
import { field } from './dialog.ts';
import { checkField, Form, secretInput, useField } from './form.ts';

type Props = Readonly<{
  /** The stacks that already follow a branch. */
  sources: readonly GitSourceJson[];
  onFollowed: (stack: string) => void;
  close: () => void;
}>;

/** The form that starts to follow a branch. For SSH, a second step confirms the server's host key. */
export function FollowForm({ sources, onFollowed, close }: Props) {
  const [url, branch, path, name, token] = [
    useField(),
    useField('main'),
    useField(),
    useField(),
    useField(),
  ];
  const chosen = useField();
  const [usesHosts, setUsesHosts] = useState(false);
  const [scanned, setScanned] = useState<HostKeyJson>();
  const address = url.value.trim();
  const isHttps = address.startsWith('https:');
  const sourceOf = (wanted: string) => sources.find(({ Stack }) => Stack === wanted);
  const project = repositoryName(path.value) || repositoryName(address);
  const first = name.value === '' ? sourceOf(project) : undefined;
  const isSecondBranch =
    first?.Settings.URL === address && isRepointed(first, { URL: address, Branch: branch.value });
  const environment = chosen.value || (isSecondBranch ? environmentOfBranch(branch.value) : '');
  const stack = name.value || [project, environment].filter(Boolean).join('-');
  const replaced = sourceOf(stack)?.Settings;
  const follow = async (HostKey = '') => {
    const settings = { URL: address, Branch: branch.value, Path: path.value, UseHosts: usesHosts };
    await cluster.post(`${stackPath(stack)}/git`, {
      ...settings,
      Environment: environment,
      HostKey,
      Token: isHttps ? token.value : '',
    });
    close();
    onFollowed(stack);
  };
  if (scanned !== undefined) {
    return h(
      Form,
      {
        key: 'host-key',
        title: 'Confirm the server',
        button: 'Trust and follow',
        submit: () => follow(scanned.Key),
        close,
      },
      h(
        'p',
        null,
        `The ${scanned.Key.split(' ')[0]} host key of ${parseGitAddress(address).host} has this fingerprint:`,
      ),
      h('pre', { class: 'git-text' }, scanned.Fingerprint),
      h('p', null, 'Continue only if your Git provider publishes the same fingerprint.'),
    );
  }
  const submit = async () => {
    if (parseGitAddress(address).protocol === 'https') return follow();
    setScanned(await cluster.post<HostKeyJson>('/git/host-key', { URL: address }));
    return 'stays-open' as const;
  };
  const warnings = [
    ...(replaced
      ? [
          `This replaces the Git settings of stack ${stack}, which follows the branch ${replaced.Branch} of ${replaced.URL}.`,
        ]
      : []),
    ...(usesHosts ? [`With host access, ${HOSTS_WARNING}.`] : []),
  ];
  return h(
    Form,
    {
      title: 'Follow a repository',
      button: isHttps ? (replaced ? 'Replace' : 'Follow') : 'Continue',
      warnings,
      submit,
      close,
    },
    field(
      'URL',
      h('input', { ...url, required: true, placeholder: 'git@example.com:team/shop.git' }),
    ),
    isHttps && field('Token', secretInput(token, false)),
    isHttps &&
      h(
        'p',
        { class: 'quiet' },
        'If the token belongs to a user name, use https://USER@HOST/PATH.',
      ),
    field('Branch', h('input', { ...branch, required: true })),
    field('Directory', h('input', { ...path, placeholder: 'the root of the repository' })),
    field('Environment', h('input', { ...chosen, placeholder: environment || 'none' })),
    field('Stack', h('input', { ...name, placeholder: stack })),
    checkField('Allow host access', usesHosts, setUsesHosts),
    h('p', { class: 'quiet' }, 'The cluster deploys the newest commit, and then each push.'),
  );
}
