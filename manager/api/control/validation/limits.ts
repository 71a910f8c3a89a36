/** Maximum replica count. It protects the cluster from a typo in `scale`, and matches the largest simulated cluster. */
export const MAX_REPLICAS = 1_000_000;
