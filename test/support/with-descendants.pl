#!/usr/bin/perl
# with-descendants.pl CMD...
# Runs CMD, then kills all of its remaining descendants, including those that have daemonized.
use strict;
use warnings;
use POSIX ();

# Become a subreaper, so that orphaned descendants are reparented to this process instead of init.
my $PR_SET_CHILD_SUBREAPER = 36;
my $prctl = (POSIX::uname())[4] eq 'x86_64' ? 157 : 167;
syscall($prctl, $PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0 or die "prctl: $!\n";

my $main = fork() // die "fork: $!\n";
if ($main == 0) { exec {$ARGV[0]} @ARGV or die "$ARGV[0]: $!\n" }
$SIG{$_} = sub { kill 'KILL', $main } for qw(HUP INT TERM);

my $ended = 0;
until ($ended == $main) { $ended = waitpid(-1, 0) }
my $status = $?;

sub children {
  open my $file, '<', "/proc/$$/task/$$/children" or die "children: $!\n";
  return split ' ', <$file> // '';
}
# Repeat, because the children of each killed process are reparented to this process.
while (my @left = children()) { kill 'KILL', @left; waitpid(-1, 0) }
exit($status & 127 ? 128 + ($status & 127) : $status >> 8);
