export type Environment = Readonly<Record<string, string | undefined>>;

/** URLs of the services of AWS and Google. */
export type CloudAddresses = Readonly<{
  awsLogs: (region: string) => string;
  /** Undefined: switched off. */
  awsMetadata: string | undefined;
  /** The agent of ECS, which has the credentials of its tasks. */
  awsContainers: string;
  googleLogging: string;
  googleMetadata: string;
  googleToken: string;
}>;

/** The public addresses, unless the daemon's environment names others. */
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

/** Appends a path. Unlike resolving it, this cannot lead to another host. */
export function below(base: string, path: string): string {
  return `${base.replace(/\/$/, '')}/${path.replace(/^\//, '')}`;
}
