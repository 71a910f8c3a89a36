/** An entry in the response of `GET /cluster/floating-addresses`. */
export type FloatingAddressJson = Readonly<{
  Address: string;
  /** `hetzner`, `digitalocean` or `program`. Empty for an address on the nodes' local network. */
  Provider: string;
  Secret: string;
  /** `pending` until the address has worked once. `failing` means that it may not work now, or that it cannot move. */
  State: 'pending' | 'active' | 'moving' | 'failing' | 'suspended';
  /** The node to which the address leads. Absent if there is none. */
  Holder?: Readonly<{ ID: string; Hostname: string }>;
  /** After a planned move, the node that still serves its open connections. */
  Previous?: Readonly<{ ID: string; Hostname: string }>;
  Problem: string;
}>;
