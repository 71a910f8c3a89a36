import { returns, type Section } from './operation.ts';
import { array, boolean, integer, object, oneOf, ref, string, stringMap } from './schema.ts';
import { CHANGES, READS } from './services.ts';

const SPECS = { 'specs?': boolean('Includes the specs of the services.') };
const COMMON = {
  'Note?': string('One line of at most 500 characters, such as a commit.'),
  'TimeoutMs?': integer(
    'The maximum duration of each wait for services. The default is 15 minutes, plus the timeouts of the `pre_start` steps.',
  ),
  'AllowDowntime?': boolean(
    'Updates services even if that leaves them with too few ready replicas.',
  ),
  'AllowDestructive?': boolean(
    'If false, a destructive change is refused. Without this field, neither such a change nor the replacement of several members of an availability group is refused.',
  ),
  'KeepData?': boolean('Copies written data to the volume or host path that takes its path.'),
};
const ALLOW_SHARED_VOLUMES = boolean(
  'Lets a service start to write a volume or a host path that another stack writes.',
);
const DEPLOYMENT = object({
  'Changes?': array(
    object({
      Action: oneOf(['create', 'update', 'remove']),
      Name: string(),
      'Spec?': ref('ServiceSpec'),
      'RegistryAuth?': string('The value of the header `X-Registry-Auth`.'),
    }),
  ),
  'Watch?': array(
    string(),
    'The unchanged services that must also be ready. If there are any, no service can start to share the data of an unchanged service that is not listed.',
  ),
  'Needs?': array(
    object({
      Service: string(),
      On: string(),
      Until: oneOf(['started', 'healthy', 'completed']),
      'Optional?': boolean(),
    }),
    'The dependencies between the services.',
  ),
  'Source?': ref('StackSource'),
  'Atomic?': boolean(
    'Whether a failure rolls back all services. By default it does, unless the stack has no working version yet.',
  ),
  'AllowSharedVolumes?': ALLOW_SHARED_VOLUMES,
  'AnonymousVolumes?': array(
    object({ Service: string(), Path: string() }),
    "With `KeepData`, the anonymous volumes to copy. The specs do not show those of an image's `VOLUME`.",
  ),
  'Conversions?': array(
    object({
      Volume: string(),
      ConvertTo: oneOf(['replicated', 'local']),
      'Labels?': stringMap(),
      'SizeBytes?': integer(),
      'LimitBytes?': integer(),
    }),
    'The volumes that change their kind before any service changes, as in `POST /cluster/volume-replacements`.',
  ),
  'OwnVolumes?': array(string(), 'The cluster volumes that the files declare without `external`.'),
  'Skipped?': array(
    object({
      Service: string(),
      Kind: oneOf(['image', 'file', 'variable', 'secret']),
      Names: array(string()),
      Result: oneOf(['held', 'unchecked']),
      Reason: string(),
    }),
    "The inputs that the client has held back on purpose, or could not check. They become part of the release's verdict.",
  ),
  'EnvFiles?': array(string(), 'The env files that have supplied the variables.'),
  'Edit?': boolean(
    "Marks a deployment that edits the stored files, which the users' own files then lack.",
  ),
  'AppliesValues?': boolean(
    'With `Edit`, marks a deployment that only applies the stored values. The stack keeps its commit, and still follows its branch.',
  ),
  'ExpiresInMs?': integer('The time until the stack is removed. 0 makes it permanent.'),
  'ExpiresVolumes?': boolean(
    "With `ExpiresInMs`, the expiry also deletes the stack's own volumes.",
  ),
  ...COMMON,
});
const CREATED = returns(
  'The release was recorded, and the leader executes it.',
  ref('CreatedRelease'),
);

export const RELEASES: Section = {
  name: 'Releases',
  description: 'The deployments and rollbacks of stacks. See docs/guides/releases.md.',
  operations: {
    'GET /stacks/{name}/releases': {
      id: 'ReleaseList',
      summary: 'List the releases of a stack',
      ...READS,
      query: SPECS,
      responses: returns('The retained releases, newest first.', array(ref('Release'))),
    },
    'GET /stacks/{name}/releases/{number}': {
      id: 'ReleaseInspect',
      summary: 'Inspect a release',
      ...READS,
      query: {
        ...SPECS,
        'source?': boolean(
          'Includes the dependencies. If you can change all services and secrets of the stack, also includes the Compose files and variables.',
        ),
      },
      responses: returns('The release.', ref('Release')),
    },
    'POST /stacks/{name}/releases': {
      id: 'ReleaseCreate',
      summary: 'Deploy the services of a stack',
      description:
        'Validates and authorizes all changes, and records them as a release. The networks, secrets, configs and volumes must exist. A request that repeats the release in progress returns that release. If the stack already matches its newest release and the request, the response has no release and nothing is applied.',
      ...CHANGES,
      query: {
        'after?': integer(
          "Refuses the request unless the stack's newest release has this number. 0 requires a stack without releases.",
        ),
        'prune?': boolean(
          'Refuses the request if the stack has a service that is in neither `Changes` nor `Watch`.',
        ),
      },
      body: { schema: DEPLOYMENT },
      responses: CREATED,
    },
    'POST /stacks/{name}/check': {
      id: 'ReleaseCheck',
      summary: 'Check the volumes and binds of a deployment',
      description:
        "Reports the changes that would give a service the data of another one. With `AllowDestructive`, also returns the facts for the plan. The deployment's networks, secrets and configs need not exist. Nothing is stored.",
      ...READS,
      body: { schema: DEPLOYMENT },
      responses: returns('The result.', ref('ReleaseCheck')),
    },
    'POST /stacks/{name}/rollback': {
      id: 'ReleaseRollback',
      summary: 'Return a stack to an earlier release',
      description: 'The response has no release if the stack already matches the earlier one.',
      ...CHANGES,
      body: {
        schema: object({
          'To?': integer('The default is the previous successful release.'),
          'AllowEmptyVolumes?': boolean(
            'Starts services without their data if a volume or a bind source no longer exists.',
          ),
          'AllowSharedVolumes?': ALLOW_SHARED_VOLUMES,
          'DryRun?': boolean(
            'Returns the planned release with its specs, and with `AllowDestructive` the facts for its plan. Requires only the viewer role.',
          ),
          ...COMMON,
        }),
      },
      responses: CREATED,
    },
    'POST /stacks/{name}/cancel': {
      id: 'ReleaseCancel',
      summary: 'Cancel the release in progress',
      description:
        'The remaining changes are not applied, and nothing is rolled back. Updates that have begun continue.',
      ...CHANGES,
      responses: returns('The cancelled release.', ref('Release')),
    },
    'POST /stacks/{name}/prune': {
      id: 'ReleasePrune',
      summary: 'Remove the old releases of a stack',
      description:
        'The images and shipped files that only these releases use are removed soon afterwards.',
      ...CHANGES,
      query: {
        keep: integer('Number of releases, and of successful releases, to keep. At least 1.'),
      },
      responses: returns(
        'The releases were removed.',
        object({ Removed: integer('Number of releases.') }),
      ),
    },
    'GET /stacks/{name}/volumes': {
      id: 'StackVolumeList',
      summary: 'List the volumes of a stack on all nodes',
      description: 'The stack can already be removed.',
      ...READS,
      query: {
        'detail?': string(
          '`names` (the default) lists the volumes, `sizes` also measures them, and `pending` returns only the unfinished deletions.',
        ),
      },
      responses: returns('The volumes.', ref('StackData')),
    },
    'DELETE /stacks/{name}/volumes': {
      id: 'StackVolumeDelete',
      summary: 'Remove the services of a stack, and delete its own volumes',
      description:
        'Also removes the history. The leader deletes the copies on each node when that node is up. Secrets, configs and networks are kept.',
      ...CHANGES,
      query: { fingerprint: string('The `Fingerprint` of the list that was confirmed.') },
      responses: returns('The deletion has begun.', ref('StackData')),
    },
    'GET /stacks/{name}/values': {
      id: 'StackValuesInspect',
      summary: 'Read the stored values of a stack',
      description: 'If the stack has values, this requires the operator role for the whole stack.',
      ...READS,
      responses: returns('The values.', ref('StackValues')),
    },
    'POST /stacks/{name}/values': {
      id: 'StackValuesUpdate',
      summary: 'Set or remove stored values of a stack',
      description: 'The stack need not exist. No service changes until its next deployment.',
      ...CHANGES,
      body: { schema: ref('StackValuesChange') },
      responses: returns('The values were changed.', object({ Revision: integer() })),
    },
    'DELETE /stacks/{name}/releases': {
      id: 'ReleaseDeleteAll',
      summary: 'Remove the history of a stack',
      description:
        'Also stops a release in progress and cancels the expiry. The services are kept.',
      ...CHANGES,
      responses: returns(
        'The history was removed.',
        object({ Removed: integer('Number of releases.') }),
      ),
    },
  },
};
