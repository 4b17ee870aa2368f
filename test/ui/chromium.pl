#!/usr/bin/perl
# Runs Chromium without netlink sockets. When it sees an address of the machine change, it fails its
# waiting requests with ERR_NETWORK_CHANGED, even on loopback, and the Docker tests add bridges.
use strict;
use warnings;
use POSIX qw(uname EAFNOSUPPORT);
use constant { AF_NETLINK => 16, PR_SET_SECCOMP => 22, PR_SET_NO_NEW_PRIVS => 38, MODE_FILTER => 2 };
use constant { LOAD => 0x20, IF_EQUAL => 0x15, RETURN => 0x06, ERRNO => 0x50000, ALLOW => 0x7fff0000 };

my %system_calls = (x86_64 => [41, 157], aarch64 => [198, 167]);
my $machine = (uname())[4];
my ($socket, $prctl) = @{ $system_calls{$machine} or die "add the system calls of $machine to $0\n" };

# See seccomp(2). The call's number is at offset 0, and its first argument at 16.
my $filter = pack "(SCCL)*",
  LOAD, 0, 0, 0,
  IF_EQUAL, 0, 3, $socket,
  LOAD, 0, 0, 16,
  IF_EQUAL, 0, 1, AF_NETLINK,
  RETURN, 0, 0, ERRNO | EAFNOSUPPORT,
  RETURN, 0, 0, ALLOW;
my $program = pack "S x![P] P", length($filter) / 8, $filter;
syscall($prctl, PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 or die "cannot set no_new_privs: $!\n";
syscall($prctl, PR_SET_SECCOMP, MODE_FILTER, $program) == 0 or die "cannot load the filter: $!\n";
exec "/usr/bin/chromium", @ARGV or die "cannot start Chromium: $!\n";
