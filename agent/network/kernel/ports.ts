/**
 * A host port that is bound to reserve it against other processes. NAT redirects packets before they reach the socket.
 */
export type PortReservation = Readonly<{ port: number; release(): Promise<void> }>;

/** Returns the destination for connections that do reach the reserving socket. */
export type Relay = () => Readonly<{ host: string; port: number }> | undefined;

export interface PortReserver {
  /**
   * Reserves a port, or returns undefined if it is in use. Port 0 picks a free port. `address` defaults to all IPv4
   * addresses.
   */
  hold(
    protocol: string,
    port: number,
    address?: string,
    relay?: Relay,
  ): Promise<PortReservation | undefined>;
}
