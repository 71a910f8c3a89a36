// The name of every label that Shoal reads or writes. `table.ts` describes each label, and does not compile until a new
// name has an entry there. The descriptions are a separate file so that the daemons and the dashboard do not load them.

export const ALLOW_FROM_LABEL = 'shoal.allow-from';
export const AVAILABILITY_GROUP_LABEL = 'shoal.availability-group';
export const BLOCK_MAINTENANCE_LABEL = 'shoal.block-maintenance';
export const CPU_SHARES_LABEL = 'resources.cpu-shares';
export const AUTOMATIC_OOM_SCORE_LABEL = 'resources.automatic-oom-score';
export const DRAIN_DELAY_LABEL = 'shoal.drain-delay';
export const LIFECYCLE_LABEL = 'shoal.lifecycle';
export const MAY_FINISH_LABEL = 'shoal.may-finish';
export const PARTITION_LABEL = 'shoal.partition';
export const PRE_START_STEP_LABEL = 'shoal.pre-start-step';
export const PRE_STOP_LABEL = 'shoal.pre-stop';

/** Container labels of a service that hold the options of `model/container/container-options.ts`. */
export const PRIVILEGED_LABEL = 'shoal.privileged';
export const DEVICES_LABEL = 'shoal.devices';
export const DEVICE_RULES_LABEL = 'shoal.device-cgroup-rules';
export const GPUS_LABEL = 'shoal.gpus';
export const PID_LABEL = 'shoal.pid';
export const IPC_LABEL = 'shoal.ipc';
export const CGROUP_LABEL = 'shoal.cgroup';
export const NETWORK_OF_LABEL = 'shoal.network-of';
export const SECRET_ENV_LABEL = 'shoal.secret-env';

/** These labels define the default route. A further route has its name between the prefix and the option. */
export const HTTP_PREFIX = 'shoal.http.';
export const HTTP_HOST_LABEL = 'shoal.http.host';
export const HTTP_PORT_LABEL = 'shoal.http.port';
export const HTTP_PATH_LABEL = 'shoal.http.path';
export const HTTP_PROTOCOL_LABEL = 'shoal.http.protocol';
export const HTTP_REDIRECT_LABEL = 'shoal.http.redirect';
export const HTTP_STICKY_LABEL = 'shoal.http.sticky';
export const HTTP_ALLOW_LABEL = 'shoal.http.allow';
export const HTTP_BASIC_AUTH_LABEL = 'shoal.http.basic-auth';
export const HTTP_MAX_BODY_LABEL = 'shoal.http.max-body';
export const HTTP_TIMEOUT_LABEL = 'shoal.http.timeout';
export const HTTP_CERTIFICATE_LABEL = 'shoal.http.certificate';
export const HTTP_REQUEST_HEADERS_LABEL = 'shoal.http.request-headers';
export const HTTP_RESPONSE_HEADERS_LABEL = 'shoal.http.response-headers';
export const HTTP_HSTS_LABEL = 'shoal.http.hsts';
export const HTTP_CORS_ORIGINS_LABEL = 'shoal.http.cors-origins';
export const HTTP_CORS_METHODS_LABEL = 'shoal.http.cors-methods';
export const HTTP_CORS_HEADERS_LABEL = 'shoal.http.cors-headers';
export const HTTP_CORS_EXPOSE_HEADERS_LABEL = 'shoal.http.cors-expose-headers';
export const HTTP_CORS_CREDENTIALS_LABEL = 'shoal.http.cors-credentials';
export const HTTP_CORS_MAX_AGE_LABEL = 'shoal.http.cors-max-age';
export const HTTP_REDIRECT_TO_LABEL = 'shoal.http.redirect-to';
export const HTTP_STRIP_PREFIX_LABEL = 'shoal.http.strip-prefix';
export const HTTP_COMPRESS_LABEL = 'shoal.http.compress';
export const HTTP_RATE_LIMIT_LABEL = 'shoal.http.rate-limit';
export const HTTP_PROBE_LABEL = 'shoal.http.probe';
export const HTTP_QUEUE_LABEL = 'shoal.http.queue';
export const HTTP_INTERNAL_LABEL = 'shoal.http.internal';
export const HTTP_FORWARD_AUTH_LABEL = 'shoal.http.forward-auth';
export const HTTP_FORWARD_AUTH_HEADERS_LABEL = 'shoal.http.forward-auth-headers';

export const UPDATE_PREFIX = 'shoal.update-';
export const UPDATE_DEADLINE_LABEL = 'shoal.update-deadline';
export const UPDATE_CANARY_LABEL = 'shoal.update-canary';
export const CANARY_SHARE_LABEL = 'shoal.update-canary-share';
export const CANARY_ANALYSIS_LABEL = 'shoal.update-canary-analysis';
export const CANARY_ERROR_TOLERANCE_LABEL = 'shoal.update-canary-error-tolerance';
export const CANARY_LATENCY_TOLERANCE_LABEL = 'shoal.update-canary-latency-tolerance';
export const CANARY_MIN_REQUESTS_LABEL = 'shoal.update-canary-min-requests';
export const CANARY_INCONCLUSIVE_LABEL = 'shoal.update-canary-inconclusive';

export const PLACE_PREFIX = 'shoal.place-';
export const PLACE_NEAR_LABEL = 'shoal.place-near';
export const PLACE_APART_LABEL = 'shoal.place-apart';
export const PLACE_ORDER_LABEL = 'shoal.place-order';
export const PLACE_PRIORITY_LABEL = 'shoal.place-priority';
export const PLACE_DISPLACES_LABEL = 'shoal.place-displaces';
export const PLACE_COPIES_LABEL = 'shoal.place-copies';
export const PLACE_VOLUME_LABEL = 'shoal.place-volume';
export const PLACE_GROUP_LABEL = 'shoal.place-group';
export const PLACE_GROUP_RESERVE_LABEL = 'shoal.place-group-reserve';

export const REBALANCE_PREFIX = 'shoal.rebalance-';
export const PORT_PROBE_LABEL = 'shoal.port-probe';
export const REBALANCE_AFTER_LABEL = 'shoal.rebalance-after';
export const REBALANCE_BUDGET_LABEL = 'shoal.rebalance-budget';

export const CRON_PREFIX = 'cron.';
export const CRON_SCHEDULE_LABEL = 'cron.schedule';
export const CRON_TIME_ZONE_LABEL = 'cron.time-zone';
export const CRON_CONCURRENCY_LABEL = 'cron.concurrency';
export const CRON_CATCH_UP_LABEL = 'cron.catch-up';
export const CRON_KEEP_COMPLETED_LABEL = 'cron.keep-completed';
export const CRON_KEEP_FAILED_LABEL = 'cron.keep-failed';
export const CRON_SUSPEND_LABEL = 'cron.suspend';

/** The rest of an autoscaling label is a setting key, which `model/autoscale/keys.ts` defines. */
export const AUTOSCALE_PREFIX = 'autoscale.';
export const SWARM_AUTOSCALER_LABEL = 'swarm.autoscaler';
export const SWARM_AUTOSCALER_MINIMUM_LABEL = 'swarm.autoscaler.minimum';
export const SWARM_AUTOSCALER_MAXIMUM_LABEL = 'swarm.autoscaler.maximum';

export const CSI_ID_LABEL = 'shoal.csi.id';
export const CSI_TYPE_LABEL = 'shoal.csi.type';
export const CSI_SOCKET_LABEL = 'shoal.csi.socket';
export const CSI_FENCING_LABEL = 'shoal.csi.fencing';
export const VOLUME_BACKUP_LABEL = 'shoal.backup';
export const VOLUME_REPLICATE_LABEL = 'shoal.volume.replicate';
export const VOLUME_WATCHDOG_LABEL = 'shoal.volume.watchdog';
export const VOLUME_EXISTING_NAME_LABEL = 'shoal.volume.existing-name';
export const VOLUME_EXISTING_ID_LABEL = 'shoal.volume.existing-id';

export const EVENT_SINK_LABEL = 'shoal.event-sink';
export const SIGN_IN_LABEL = 'shoal.sign-in';
export const VERSION_LABEL = 'shoal.version';
export const VERSION_OF_LABEL = 'shoal.version-of';
export const SUPERSEDED_LABEL = 'shoal.superseded';

export const POOL_HOST_LABEL = 'shoal.pool-host';
export const SSH_ADDRESS_LABEL = 'shoal.ssh-address';
export const PUBLIC_ADDRESS_LABEL = 'shoal.public-address';
export const REPLACES_LABEL = 'shoal.replaces';
export const RESTORED_LABEL = 'shoal.restored';
export const PRIVATE_NETWORK_LABEL = 'shoal.private-network';
export const PRIVATE_ADDRESS_LABEL = 'shoal.private-address';
export const RECOVERY_MOUNT_LABEL = 'io.shoal.recovery-mount';
export const REQUESTED_IMAGE_LABEL = 'io.shoal.requested-image';
export const PULLED_LABEL = 'shoal.pulled';
export const DISPOSABLE_LABEL = 'shoal.disposable';
export const SPARE_LABEL = 'shoal.spare';
export const LOCAL_MANIFEST_LABEL = 'shoal.made';

export const MIGRATE_SOURCE_LABEL = 'shoal.migrate.source';
export const MIGRATE_COPY_LABEL = 'shoal.migrate.copy';
export const MIGRATE_STOPPED_LABEL = 'shoal.migrate.stopped';
export const MIGRATE_STARTS_LABEL = 'shoal.migrate.starts';
export const MIGRATE_POLICY_LABEL = 'shoal.migrate.policy';
export const MIGRATE_VERIFIED_LABEL = 'shoal.migrate.verified';
export const MIGRATE_BEFORE_LABEL = 'shoal.migrate.before';
export const MIGRATE_HELPER_LABEL = 'shoal.migrate.helper';

/** The name is outside `shoal.`, so that every user who can change a service can set it. */
export const STACK_MEANING_LABEL = 'stack.meaning';
export const ROTATED_LABEL = 'stack.rotated-versions';
export const SHARED_MOUNTS_LABEL = 'stack.shared-mounts';
export const SINGLE_NODE_LABEL = 'stack.single-node';
export const IMAGE_VOLUME_LABEL = 'stack.image-volume';
export const IMAGE_PULLED_AT_LABEL = 'stack.image-pulled-at';
export const BUILD_INPUTS_LABEL = 'stack.build-inputs';
export const BINDS_LABEL = 'shoal.binds';
export const STACK_VARIABLES_LABEL = 'shoal.stack-variables';
export const STACK_VALUES_LABEL = 'shoal.stack-values';
export const SHIPPED_LABEL = 'shoal.shipped';
export const SHIPPED_BLOB_LABEL = 'shoal.shipped-blob';
export const STACK_LABEL = 'com.docker.stack.namespace';
export const STACK_IMAGE_LABEL = 'com.docker.stack.image';
export const NODE_ID_LABEL = 'com.docker.swarm.node.id';
export const SERVICE_ID_LABEL = 'com.docker.swarm.service.id';
export const SERVICE_NAME_LABEL = 'com.docker.swarm.service.name';
export const TASK_LABEL = 'com.docker.swarm.task';
export const TASK_ID_LABEL = 'com.docker.swarm.task.id';
export const TASK_NAME_LABEL = 'com.docker.swarm.task.name';
export const COMPOSE_PROJECT_LABEL = 'com.docker.compose.project';
export const COMPOSE_SERVICE_LABEL = 'com.docker.compose.service';
export const ANONYMOUS_VOLUME_LABEL = 'com.docker.volume.anonymous';
