// puppet MASTER FRAMEWORK FILE: prints events, and runs each line that is added to the file. A line
// is "teardown", "exit", "quit" (without flushing), or a list of calls. With SLOW set, a rejection
// takes it three seconds.
#include <iostream>
#include <thread>

#include "rimrock/scheduler.h"

using nlohmann::json;

int main(int, char** argv) try {
  rimrock::Scheduler scheduler(argv[1], json::parse(argv[2]));
  std::ifstream commands(argv[3]);
  for (;;) {
    try {
      auto event = scheduler.next(std::chrono::milliseconds(10));
      if (!event) return 0;
      if (event->at("type") != "TIMEOUT") std::cout << *event << std::endl;
      commands.clear();
      for (std::string line; std::getline(commands, line);) {
        if (line == "exit") return scheduler.flush(), 0;
        if (line == "quit") return 0;
        if (line == "teardown") scheduler.teardown();
        else for (const json& call : json::parse(line)) scheduler.send(call);
      }
    } catch (const rimrock::CallRejected& error) {
      std::cout << error.what() << std::endl;
      if (std::getenv("SLOW")) std::this_thread::sleep_for(std::chrono::seconds(3));
    }
  }
} catch (const rimrock::Error& error) {
  std::cerr << error.what() << std::endl;
  return 1;
}
