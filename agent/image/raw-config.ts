/** The `config` part of an image's configuration document, as it is stored. */
export type RawImageConfig = {
  Env?: string[];
  Entrypoint?: string[];
  Cmd?: string[];
  WorkingDir?: string;
  User?: string;
  ExposedPorts?: Record<string, object>;
  Volumes?: Record<string, object>;
  Labels?: Record<string, string>;
  StopSignal?: string;
  Healthcheck?: object;
  /** The shell for shell-form commands. Defaults to `/bin/sh -c`. */
  Shell?: string[];
  /** ONBUILD triggers, which run in builds based on this image. */
  OnBuild?: string[];
};
