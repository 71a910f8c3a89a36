/** Returns the message for a task that runs without the data that its volume had on a lost node. */
export function leftDataText(volume: string, leftOn: string): string {
  return `started without the data of volume ${volume}, which is on ${leftOn}: to return to that data, run "shoal volume use ${volume} ${leftOn}"`;
}
