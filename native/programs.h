/* The entry points of the programs in the multi-call binary. */
typedef int program_main(int argc, char **argv);

program_main address_main, datagram_main, drbd_main, file_tool_main, logger_main, port_link_main, proxy_main, rule_watch_main;
program_main responder_main, secret_env_main, self_test_main, watchdog_main;
program_main crun_main, shim_main, with_stdin_main;
