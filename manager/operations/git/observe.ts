// Reads from the store what `step.ts` needs to know about a stack.

import { STACK_LABEL, STACK_VALUES_LABEL } from '../../../shared/labels/names.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { isOfProject } from '../../../shared/project/resolve/bind-decisions.ts';
import { recordsInLabels } from '../../../shared/project/resolve/bind-records.ts';
import { inputText } from '../../../shared/project/verdict/text.ts';
import { kindOf, stateOf } from '../../model/services/releases.ts';
import { isDrill } from '../../model/volumes/drill.ts';
import type { ReadView } from '../../store/types.ts';
import { servicesOf } from '../releases/history.ts';
import { releaseId } from '../releases/record.ts';
import type { ReleaseProgress } from './step.ts';

export function releaseProgress(view: ReadView, stack: string, number: number): ReleaseProgress {
  const name = `release ${number}`;
  const failed = (message: string, keeps = false) => ({ kind: 'failed', message, keeps }) as const;
  const release = view.get('release', releaseId(stack, number));
  if (release === undefined) return failed(`${name} was removed`);
  const { message } = release;
  switch (stateOf(release)) {
    case 'deploying':
      return { kind: 'running' };
    case 'deployed':
      return { kind: 'deployed' };
    case 'paused':
      return { kind: 'stalled', message: `${name} is paused: ${message}` };
    case 'cancelled':
      return failed(`${name} was ${message}`);
    case 'superseded':
      return failed(`${name} was superseded by a newer one`);
    case 'failed':
  }
  const undo = view.get('release', releaseId(stack, number + 1));
  if (undo === undefined || kindOf(undo) !== 'undo')
    return failed(`${name} failed, and was not rolled back: ${message}`);
  if (stateOf(undo) === 'deploying') return { kind: 'running' };
  const held = (undo.verdict?.inputs ?? [])
    .filter(({ result }) => result === 'held')
    .map(({ kind, names, service }) => `${inputText(kind, names)} of ${service}`);
  const exception = held.length > 0 ? `, except for ${held.join('; ')}` : '';
  return stateOf(undo) === 'deployed'
    ? failed(`${name} failed, and was rolled back${exception}: ${message}`, held.length === 0)
    : failed(`${name} failed, and its rollback did not finish: ${message}`);
}

/** Returns why a stack must not be deployed from Git, if there is a reason. */
export function obstacleOf(view: ReadView, stack: string): string | undefined {
  if (isDrill(view)) return 'this cluster is a drill, which contacts no other system';
  for (const { spec } of view.all('service')) {
    const other = spec?.labels[STACK_LABEL] ?? stack;
    if (other !== stack && spec?.name.startsWith(`${stack}_`))
      return `the repository could change the service ${spec.name} of stack ${other}, because its name starts with ${stack}_: use another name for one of the stacks`;
  }
  for (const { name, owner, subject, removal } of lastingObjects(view)) {
    // An object whose name lacks the prefix of its own stack was named to be shared.
    if (owner !== stack && name.startsWith(`${stack}_`) && name.startsWith(`${owner}_`))
      return `the repository could read the ${subject} of stack ${owner}, because the name ${name} starts with ${stack}_: use another name for one of the stacks, or run "shoal ${removal}" if you no longer need the ${subject}`;
  }
  for (const [name, { spec }] of servicesOf(view, stack)) {
    const bind = recordsInLabels(spec?.labels).find(
      (record) => record.kind === 'host' && isOfProject(record),
    );
    if (bind !== undefined)
      return `${name} mounts ${bind.source} from the directory ${bind.path} of its node, which a commit cannot update: replace the bind with a named volume, and run "shoal deploy --keep-data" once`;
  }
  return undefined;
}

/** `owner` is the object's stack, and `removal` is the command that deletes the object. */
type LastingObject = Readonly<{ name: string; owner: string; subject: string; removal: string }>;

/** Returns the objects of all stacks that can exist without the stack's services, as after `stack rm`. */
function* lastingObjects(view: ReadView): Iterable<LastingObject> {
  const volumeOf = (name: string, owner: string) => ({
    name,
    owner,
    subject: `volume ${name}`,
    removal: `stack rm --volumes ${owner}`,
  });
  for (const { volume, identity } of view.all('location')) {
    // The volume of an image has no identity.
    if (isAnonymousVolumeName(volume))
      yield volumeOf(volume, volume.slice(0, volume.indexOf('_anon-')));
    if (!identity?.stack) continue;
    yield volumeOf(identity.name, identity.stack);
    for (const { source } of identity.retired) yield volumeOf(source, identity.stack);
  }
  for (const kind of ['volume', 'secret', 'config', 'network'] as const) {
    for (const { spec } of view.all(kind)) {
      const { name = '', labels = {} } = spec ?? {};
      const [owner, ofValues] = [labels[STACK_LABEL], labels[STACK_VALUES_LABEL]];
      if (owner) yield { name, owner, subject: `${kind} ${name}`, removal: `${kind} rm ${name}` };
      if (ofValues)
        yield {
          name,
          owner: ofValues,
          subject: 'stored values',
          removal: `env unset --all --stack ${ofValues}`,
        };
    }
  }
}
