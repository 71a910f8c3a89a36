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
    'If false, a destructive change is refused. Without this field, neither such a change nor the replacement of several members of an availability group is refused. Older daemons reject the field, so send it only if the cluster has the feature `release-plans`.',
  ),
  'KeepData?': boolean(
    'Copies written data to the volume or host path that takes its path. Send it only if the cluster has the feature `data-carries`.',
  ),
};
const ALLOW_SHARED_VOLUMES = boolean(
  'Lets a service start to write a volume that another stack writes, although it is not external.',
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
  'Atomic?': boolean('Rolls back all services if one fails.'),
  'AllowSharedVolumes?': ALLOW_SHARED_VOLUMES,
  'AnonymousVolumes?': array(
    object({ Service: string(), Path: string() }),
    "With `KeepData`, the anonymous volumes to copy. The specs do not show those of an image's `VOLUME`.",
  ),
  'OwnVolumes?': array(string(), 'The cluster volumes that the files declare without `external`.'),
  'EnvFiles?': array(string(), 'The env files that have supplied the variables.'),
  'Edit?': boolean(
    "Marks a deployment that edits the stored files, which the users' own files then lack.",
  ),
  'ExpiresInMs?': integer('The time until the stack is removed. 0 makes it permanent.'),
  ...COMMON,
});
const CREATED = returns(
  'The release was recorded, and the leader executes it.',
  object({
    'Release?': ref('Release'),
    Warnings: array(string(), 'Problems with images and proxies.'),
    'Refusals?': array(
      string(),
      'For a dry run, why the nodes or the data would prevent the rollback.',
    ),
    'Facts?': ref('PlanFacts'),
  }),
);

export const RELEASES: Section = {
  name: 'Releases',
  description: 'The deployments and rollbacks of stacks. See docs/guides/releases.md.',
  schemas: {
    StackSource: object({
      Directory: string("The project's directory on the client."),
      Roots: array(string(), 'The names of the files that are merged, in order.'),
      Files: stringMap('The Compose files before interpolation, by name.'),
      Profiles: array(string()),
      VariablesFile: string('The name of the env file that supplies variables, if any.'),
      Generated: boolean('Whether the file was first generated from running services.'),
      Variables: stringMap('Override the variables of `VariablesFile`. Stored in a secret.'),
      EnvFiles: stringMap('All other files, by name. Stored in the same secret.'),
    }),
    PlanFacts: object({
      Storage: stringMap(
        '`written`, `unwritten` or `missing` for each local volume and host path that the changes concern. A source whose state is unknown has no entry.',
      ),
      RotatedSecrets: array(
        string(),
        "The release's secrets whose content `shoal secret rotate` has replaced.",
      ),
      EarlierSpecs: array(
        object({ Spec: ref('ServiceSpec'), 'Release?': integer(), 'User?': string() }),
        'The specs from before the changes that you may not know about. Without `Release`, the change was made outside of a release.',
      ),
      'EnvFiles?': array(
        string(),
        'The env files of the last deployment, if it has recorded them.',
      ),
      'FormerVolumes?': array(
        object({ Service: string(), Volume: string() }),
        'The local volumes that the services to be created have used before they were removed.',
      ),
    }),
    Release: object({
      Stack: string(),
      Number: integer(),
      Kind: oneOf(
        ['deploy', 'rollback', 'undo', 'baseline'],
        '`undo` is the rollback of a failed atomic release. `baseline` records a stack that existed before its history.',
      ),
      State: oneOf(['deploying', 'paused', 'deployed', 'failed', 'cancelled', 'superseded']),
      Message: string('Why the release is paused or has failed, or who has cancelled it.'),
      User: string(),
      Note: string(),
      Atomic: boolean(),
      'AllowDowntime?': boolean(),
      CreatedAt: string(),
      'FinishedAt?': string(),
      'ExpiresAt?': string("When the stack is removed. Only the newest release's value applies."),
      'RollbackTo?': integer('The release that a rollback returns to.'),
      'FailedService?': string(),
      'FailedTaskID?': string('The task whose exit caused the failure.'),
      Warnings: array(string()),
      Services: array(
        object({
          Name: string(),
          Action: oneOf(['create', 'update', 'remove', 'keep']),
          Applied: integer('The position of the change among the applied ones, or 0.'),
          'Spec?': ref('ServiceSpec'),
        }),
        "The stack's services in the caller's scope.",
      ),
      Modified: array(string(), 'The services that were changed after the newest release.'),
      Waiting: array(
        object({ Name: string(), Text: string(), Notice: string() }),
        'The services that a release in progress waits for.',
      ),
      'Needs?': array(
        object({ Service: string(), On: string(), Until: string(), Optional: boolean() }),
        'The dependencies between the services, if `source` is set.',
      ),
      'Source?': ref('StackSource'),
      'VariablesFiles?': array(
        string(),
        'The env files that have supplied the variables of `Source`.',
      ),
      'SourceWithheld?': boolean(
        'Set if `source` is set, but you are not allowed to read the source.',
      ),
    }),
  },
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
      responses: returns(
        'The result.',
        object({
          Refusals: array(string()),
          Warnings: array(string()),
          'Facts?': ref('PlanFacts'),
        }),
      ),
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
