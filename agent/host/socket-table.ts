// The format of the socket tables in /proc/PID/net.

/** TCP socket states (see include/net/tcp_states.h). */
export const LISTEN = '0A';
export const ESTABLISHED = '01';

/**
 * Matches the loopback addresses 127.0.0.0/8, ::1 and ::ffff:127.0.0.0/104. The kernel prints them as 32-bit words in
 * host byte order.
 */
export const LOOPBACK_ADDRESS = /^(.{6}7F|0{24}01000000|0{16}FFFF0000.{6}7F)$/;

/** Returns a pattern for an IPv4 address with a port in the same format, and for its IPv4-mapped form. */
export function addressPattern(address: string): RegExp {
  const hex = Buffer.from(address.split('.').map(Number)).reverse().toString('hex');
  return new RegExp(`^(0{16}FFFF0000)?${hex}:`, 'i');
}
