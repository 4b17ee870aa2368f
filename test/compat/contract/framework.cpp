// The contract's framework in C++. See programs.ts.
#include <iostream>

#include "rimrock/scheduler.h"

using nlohmann::json;

const std::map<std::string, double> TASK_SIZE = {{"cpus", 0.01}, {"mem", 8}};
const std::set<std::string> NEVER_RAN = {"TASK_LOST", "TASK_DROPPED", "TASK_UNKNOWN", "TASK_GONE"};

std::deque<int> waiting;
std::set<std::string> active;

std::vector<json> fill(const json& offer, const std::string& file) {
  static int launches = 0;
  size_t count = waiting.size();
  json resources = json::array();
  for (const auto& [name, size] : TASK_SIZE) {
    double sum = 0;
    for (const json& resource : offer.at("resources"))
      if (resource.at("name") == name) sum += resource.at("scalar").value("value", 0.0);
    count = std::min(count, static_cast<size_t>(sum / size + 1e-6));
    resources.push_back({{"name", name}, {"type", "SCALAR"}, {"scalar", {{"value", size}}}});
  }
  std::vector<json> tasks;
  for (; tasks.size() < count; waiting.pop_front()) {
    std::string number = std::to_string(waiting.front());
    std::string id = number + "-" + std::to_string(launches++);
    active.insert(id);
    tasks.push_back({{"name", id},
                     {"task_id", {{"value", id}}},
                     {"command", {{"value", "echo " + number + " >> " + file}}},
                     {"resources", resources}});
  }
  return tasks;
}

void on_update(const json& status) {
  std::string id = status.at("task_id").at("value"), state = status.at("state");
  if (state == "TASK_FINISHED") {
    std::cout << "finished " << std::stoi(id) << std::endl;
    active.erase(id);
  } else if (NEVER_RAN.count(state)) {
    if (active.erase(id)) waiting.push_back(std::stoi(id));
  } else if (rimrock::is_terminal(state)) {
    throw std::runtime_error(status.dump());
  }
}

int main(int, char** argv) try {
  const char* role = std::getenv("ROLE");
  json framework = {{"name", "contract"}, {"user", ""}, {"role", role ? role : "*"},
                    {"checkpoint", true}, {"failover_timeout", 300}};
  rimrock::Scheduler scheduler(argv[1], framework);
  for (int number = 0; number < std::stoi(argv[2]); number++) waiting.push_back(number);
  while (auto event = scheduler.next()) {
    if (event->at("type") == "UPDATE") on_update(event->at("update").at("status"));
    if (event->at("type") == "OFFERS") {
      for (const json& offer : event->at("offers").at("offers")) {
        std::vector<json> tasks = fill(offer, argv[3]);
        if (tasks.empty()) scheduler.decline(offer, {{"refuse_seconds", 0}});
        else scheduler.launch(offer, tasks, {{"refuse_seconds", 0}});
      }
    }
    if (waiting.empty() && active.empty()) scheduler.teardown();
  }
} catch (const std::exception& error) {
  std::cerr << error.what() << std::endl;
  return 1;
}
