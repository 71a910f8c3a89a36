import type { ConfChange, ConfState, ConfTransition, EnterJoint, RaftId } from './types.ts';

export const EMPTY_CONF: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

export function isJoint(conf: ConfState): boolean {
  return conf.votersOutgoing.length > 0;
}

/**
 * Reports whether `id` is a voter. In a joint configuration, the voters of both the old and the new configuration
 * count.
 */
export function isVoter(conf: ConfState, id: RaftId): boolean {
  return conf.voters.includes(id) || conf.votersOutgoing.includes(id);
}

export function isMember(conf: ConfState, id: RaftId): boolean {
  return isVoter(conf, id) || conf.learners.includes(id);
}

/**
 * Returns all members without duplicates. Voters come first, including the outgoing voters of a joint configuration,
 * and then learners.
 */
export function members(conf: ConfState): readonly RaftId[] {
  return [...new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners])];
}

/** Reports whether the change only updates a member's context (its address) and keeps its role. */
export function isMove(conf: ConfState, change: ConfTransition): boolean {
  if (isJoint(conf)) return false;
  if (change.kind !== 'add-voter' && change.kind !== 'add-learner') return false;
  const place = change.kind === 'add-voter' ? conf.voters : conf.learners;
  return place.includes(change.id) && change.context.length > 0;
}

/** Returns the single-member changes that make up a transition. */
export function changesOf(transition: ConfTransition): readonly ConfChange[] {
  switch (transition.kind) {
    case 'enter-joint':
      return transition.changes;
    case 'leave-joint':
      return [];
    default:
      return [transition];
  }
}

/**
 * Returns the configuration after a change. Returns the same object if the change is a no-op or is invalid. A change is
 * invalid if it would remove the last voter, if a joint configuration blocks it, or if it exits a joint configuration
 * that does not exist. The result depends only on the arguments, so all members agree even on a change that the leader
 * should have rejected.
 *
 * Old and new majorities always overlap, because a simple change affects at most one voter and a joint configuration
 * requires a majority of both halves.
 */
export function changeConf(conf: ConfState, change: ConfTransition): ConfState {
  switch (change.kind) {
    case 'enter-joint':
      return enterJoint(conf, change);
    case 'leave-joint':
      return leaveJoint(conf);
    default: {
      if (isJoint(conf)) return conf;
      const next = changed(conf, change);
      return next.voters.length === 0 ? conf : next;
    }
  }
}

/**
 * Applies a single-member change without checking that a voter remains. Returns the same object if the change is a
 * no-op.
 */
function changed(conf: ConfState, { kind, id }: ConfChange): ConfState {
  const voters = conf.voters.filter((voter) => voter !== id);
  const learners = conf.learners.filter((learner) => learner !== id);
  switch (kind) {
    case 'add-voter':
      if (conf.voters.includes(id)) return conf;
      return { ...conf, voters: [...voters, id], learners };
    case 'add-learner':
      if (conf.learners.includes(id)) return conf;
      return { ...conf, voters, learners: [...learners, id] };
    case 'remove':
      if (!isMember(conf, id)) return conf;
      return { ...conf, voters, learners };
  }
}

function enterJoint(conf: ConfState, { changes, autoLeave }: EnterJoint): ConfState {
  if (isJoint(conf) || conf.voters.length === 0) return conf;
  if (new Set(changes.map(({ id }) => id)).size !== changes.length) return conf;
  const target = changes.reduce(changed, conf);
  if (target === conf || target.voters.length === 0) return conf;
  const wasVoter = (id: RaftId) => conf.voters.includes(id);
  return {
    voters: target.voters,
    votersOutgoing: conf.voters,
    // A demoted voter remains a voter of the outgoing half until the joint configuration ends.
    learners: target.learners.filter((id) => !wasVoter(id)),
    learnersNext: target.learners.filter(wasVoter),
    autoLeave,
  };
}

function leaveJoint(conf: ConfState): ConfState {
  if (!isJoint(conf)) return conf;
  const learners = [...conf.learners, ...conf.learnersNext];
  return { ...EMPTY_CONF, voters: conf.voters, learners };
}
