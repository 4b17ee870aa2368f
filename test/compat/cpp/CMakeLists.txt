cmake_minimum_required(VERSION 4.4)
project(tests LANGUAGES CXX)

add_compile_options(-Wall -Wextra -Wpedantic -Werror)
# The example adds the library.
add_subdirectory(../../../docs/examples/queue-cpp example)
add_executable(framework ../contract/framework.cpp)
# The second file checks that the headers can be included twice in one program.
add_executable(puppet puppet.cpp second.cpp)
target_link_libraries(framework PRIVATE rimrock::scheduler)
target_link_libraries(puppet PRIVATE rimrock::scheduler)
