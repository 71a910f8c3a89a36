export type Environment = Readonly<Record<string, string | undefined>>;

/** Endpoint URLs of the AWS and Google Cloud services. */
export type CloudAddresses = Readonly<{
  awsLogs: (region: string) => string;
  /** Undefined if the instance metadata service is disabled. */
  awsMetadata: string | undefined;
  /** The ECS agent, which serves the credentials of ECS tasks. */
  awsContainers: string;
  googleLogging: string;
  googleMetadata: string;
  googleToken: string;
}>;

/** Returns the standard endpoints, with any overrides from the daemon's environment. */
export function cloudAddresses(env: Environment): CloudAddresses {
  const hasMetadata = env.AWS_EC2_METADATA_DISABLED?.toLowerCase() !== 'true';
  return {
    awsLogs: (region) =>
      env.AWS_ENDPOINT_URL_CLOUDWATCH_LOGS ||
      env.AWS_ENDPOINT_URL ||
      `https://logs.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`,
    awsMetadata: hasMetadata
      ? env.AWS_EC2_METADATA_SERVICE_ENDPOINT || 'http://169.254.169.254'
      : undefined,
    awsContainers: env.SHOAL_ECS_AGENT_URL || 'http://169.254.170.2',
    googleLogging: env.CLOUDSDK_API_ENDPOINT_OVERRIDES_LOGGING || 'https://logging.googleapis.com',
    googleMetadata: `http://${env.GCE_METADATA_HOST || '169.254.169.254'}`,
    googleToken: env.CLOUDSDK_AUTH_TOKEN_HOST || 'https://oauth2.googleapis.com/token',
  };
}

/** Appends a path to a base URL. Unlike URL resolution, this cannot change the host. */
export function appendPath(base: string, path: string): string {
  return `${base.replace(/\/$/, '')}/${path.replace(/^\//, '')}`;
}
