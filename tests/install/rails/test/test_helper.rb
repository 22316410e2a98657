ENV["RAILS_ENV"] ||= "test"
require_relative "../config/environment"
require "rails/test_help"

# PARALLEL_WORKERS overrides the number.
ActiveSupport::TestCase.parallelize(workers: 1)

# FROM THE MANUAL
