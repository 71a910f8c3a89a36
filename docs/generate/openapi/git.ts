import { approvalBody, followBody, hostKeyBody } from '../../../agent/api/engine/json/git.ts';
import { NO_CONTENT, returns, type Section } from './operation.ts';
import { array, fromCodec, ref, string } from './schema.ts';
import { CHANGES, READS } from './services.ts';

const SOURCE = returns('The followed branch.', ref('GitSource'));
const flag = (name: string) => `As \`shoal deploy --${name}\`.`;

export const GIT: Section = {
  name: 'Git',
  description: 'The stacks that the cluster deploys from a Git branch.',
  operations: {
    'GET /git': {
      id: 'GitList',
      summary: 'List the followed branches',
      ...READS,
      responses: returns('The branches, without logs and plans.', array(ref('GitSource'))),
    },
    'POST /git/host-key': {
      id: 'GitHostKey',
      summary: 'Read the host key of an SSH server',
      description: 'Have a user confirm the fingerprint before you send the key back.',
      role: 'admin',
      body: { schema: fromCodec(hostKeyBody, { URL: 'The URL of a repository.' }) },
      responses: returns('The keys that the server presents to this manager.', ref('HostKey')),
    },
    'GET /stacks/{name}/git': {
      id: 'GitInspect',
      summary: 'Get the branch of a stack, and the state of its newest commit',
      ...READS,
      query: {
        'commit?': string(
          'The start of a hash. The matching commits in `Earlier` include their `Log`.',
        ),
      },
      responses: SOURCE,
    },
    'POST /stacks/{name}/git': {
      id: 'GitFollow',
      summary: 'Follow a branch, or replace the settings',
      description: 'This also ends a pause. The stack keeps its SSH key.',
      role: 'admin',
      body: {
        schema: fromCodec(followBody, {
          URL: 'An SSH or HTTPS URL without a password.',
          Branch: 'Required.',
          Path: "The project's directory in the repository.",
          ComposeFiles: 'Relative to `Path`.',
          EnvFiles: 'Relative to `Path`.',
          Profiles: flag('profile'),
          Environment: flag('environment'),
          UseHosts: 'Gives the deployment the hosts permission, so that a push equals root access.',
          TimeoutMs:
            'Limits the download and the builds together, and each wait of the release. The default is 15 minutes.',
          HostKey: 'The `Key` from `POST /git/host-key`. SSH requires it.',
          Token: 'For HTTPS. Without it, the stored token is kept if the URL is unchanged.',
        }),
      },
      responses: SOURCE,
    },
    'DELETE /stacks/{name}/git': {
      id: 'GitUnfollow',
      summary: 'Stop following, and delete the key or token',
      ...CHANGES,
      responses: NO_CONTENT,
    },
    'POST /stacks/{name}/git/approve': {
      id: 'GitApprove',
      summary: 'Deploy a commit that waits or has failed',
      ...CHANGES,
      body: {
        schema: fromCodec(approvalBody, {
          Commit: 'The hash, or its first seven or more digits.',
          Questions: 'The `Key` of each question that the user has seen.',
          KeepData: flag('keep-data'),
          AllowDestructive: flag('allow-destructive'),
          AllowDowntime: flag('allow-downtime'),
          AllowSharedVolumes: flag('allow-shared-volumes'),
          KeepFiles: flag('keep-file'),
          OverwriteFiles: flag('overwrite-file'),
        }),
      },
      responses: SOURCE,
    },
    'POST /stacks/{name}/git/sync': {
      id: 'GitSync',
      summary: 'Read the branch now, and retry a commit that is not deployed',
      ...CHANGES,
      responses: SOURCE,
    },
    'POST /stacks/{name}/git/pause': {
      id: 'GitPause',
      summary: 'Stop deploying new commits',
      ...CHANGES,
      responses: SOURCE,
    },
    'POST /stacks/{name}/git/resume': {
      id: 'GitResume',
      summary: 'Deploy the newest commit, and follow the branch again',
      ...CHANGES,
      responses: SOURCE,
    },
  },
};
