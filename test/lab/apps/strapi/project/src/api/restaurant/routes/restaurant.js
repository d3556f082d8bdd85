module.exports = require("@strapi/strapi").factories.createCoreRouter("api::restaurant.restaurant");
