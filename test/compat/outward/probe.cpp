#include <iostream>

#include "rimrock/http.h"

using namespace rimrock::detail;

int main(int, char** argv) {
  std::string action = argv[1], url = argv[2];
  if (action == "choose") return std::cout << choose_proxy(url) << "\n", 0;
  rimrock::Access access = prepare(rimrock::Access::from_environment());
  Pool pool{curl_multi_init(), curl_multi_cleanup};
  Request request(pool, url, choose_proxy(url), access, {}, "{}", Seconds(30));
  while (!request.result) Request::advance(pool, Seconds(1), {&request});
  return request.status != 202;
}
