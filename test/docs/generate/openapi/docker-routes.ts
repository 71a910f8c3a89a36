const ROUTES = `
  GET /_ping, HEAD /_ping, GET /version, GET /info, GET /events, GET /system/df, POST /auth
  POST /build, POST /build/cancel, POST /build/prune, POST /session, POST /grpc, POST /commit
  GET /containers/json, POST /containers/create, POST /containers/prune, DELETE /containers/{id}
  DELETE /containers/{id}/{alias}, GET /containers/{id}/json, GET /containers/{id}/top, GET /containers/{id}/logs
  GET /containers/{id}/changes, GET /containers/{id}/export, GET /containers/{id}/stats, POST /containers/{id}/resize
  POST /containers/{id}/start, POST /containers/{id}/stop, POST /containers/{id}/restart, POST /containers/{id}/kill
  POST /containers/{id}/update, POST /containers/{id}/rename, POST /containers/{id}/pause, POST /containers/{id}/unpause
  POST /containers/{id}/attach, GET /containers/{id}/attach/ws, POST /containers/{id}/wait, POST /containers/{id}/exec
  HEAD /containers/{id}/archive, GET /containers/{id}/archive, PUT /containers/{id}/archive
  GET /containers/{id}/checkpoints, POST /containers/{id}/checkpoints, DELETE /containers/{id}/checkpoints/{name}
  POST /exec/{id}/start, POST /exec/{id}/resize, GET /exec/{id}/json
  GET /images/json, POST /images/create, POST /images/load, GET /images/get, GET /images/search, POST /images/prune
  GET /images/{name*}/get, GET /images/{name*}/json, GET /images/{name*}/history, POST /images/{name*}/tag
  POST /images/{name*}/push, DELETE /images/{name*}, GET /distribution/{name*}/json
  GET /networks, POST /networks/create, POST /networks/prune, GET /networks/{id}, DELETE /networks/{id}
  POST /networks/{id}/connect, POST /networks/{id}/disconnect
  GET /volumes, POST /volumes/create, POST /volumes/prune, GET /volumes/{name}, PUT /volumes/{name}, DELETE /volumes/{name}
  GET /swarm, POST /swarm/init, POST /swarm/join, POST /swarm/leave, POST /swarm/update, GET /swarm/unlockkey, POST /swarm/unlock
  GET /nodes, GET /nodes/{id}, POST /nodes/{id}/update, DELETE /nodes/{id}
  GET /services, POST /services/create, GET /services/{id}, POST /services/{id}/update, DELETE /services/{id}
  GET /services/{id}/logs, GET /tasks, GET /tasks/{id}, GET /tasks/{id}/logs
  GET /secrets, POST /secrets/create, GET /secrets/{id}, POST /secrets/{id}/update, DELETE /secrets/{id}
  GET /configs, POST /configs/create, GET /configs/{id}, POST /configs/{id}/update, DELETE /configs/{id}
  GET /plugins, GET /plugins/privileges, POST /plugins/pull, POST /plugins/create, GET /plugins/{name*}/json
  DELETE /plugins/{name*}, POST /plugins/{name*}/enable, POST /plugins/{name*}/disable, POST /plugins/{name*}/set
  POST /plugins/{name*}/upgrade, POST /plugins/{name*}/push
`;

/** The routes that dockerd also serves, as Shoal's patterns. Every other route must be in the OpenAPI description. */
export const DOCKER_ROUTES: ReadonlySet<string> = new Set(ROUTES.trim().split(/[,\n]\s*/));
