/** An entry in the response of `GET /cluster/imbalances`. */
export type ImbalanceJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  /** The imbalance that a move of one of the service's tasks would reduce. */
  Reason: string;
}>;
